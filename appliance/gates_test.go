package appliance

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"posthouse/mesh/domain"
)

// A gate for a level that every supported office has is dead code. Raising domain.MinLevel makes this test list what to delete.
func TestNoGateHasExpired(t *testing.T) {
	for _, d := range Declared {
		if d.Level != 0 && d.Level <= domain.MinLevel {
			t.Errorf("%s is declared with level %d, which every supported office has", d.Name, d.Level)
		}
	}

	positions := token.NewFileSet()
	var files []*ast.File
	err := filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(positions, path, nil, parser.SkipObjectResolution)
		files = append(files, file)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, gate := range expiredGates(files) {
		t.Errorf("%s: %s names a level that every supported office has", positions.Position(gate.Pos()), types.ExprString(gate))
	}
}

func TestExpiredGatesAreFound(t *testing.T) {
	source := fmt.Sprintf(`package feature
		const old, next = %d, %d
		func f() {
			officelevel.Require(members, old, "x")
			officelevel.Require(members, next, "x")
			_ = x.Level < old || 2 <= q.CommandLevel || x.Level >= feature.old
			_ = x.Level < next || x.Level < domain.MinLevel || folder.Level > 0
		}`, domain.MinLevel, domain.MinLevel+1)
	file, err := parser.ParseFile(token.NewFileSet(), "", source, 0)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, gate := range expiredGates([]*ast.File{file}) {
		got = append(got, types.ExprString(gate))
	}
	want := []string{`officelevel.Require(members, old, "x")`, "x.Level < old", "2 <= q.CommandLevel", "x.Level >= feature.old"}
	if !slices.Equal(got, want) {
		t.Errorf("found %q", got)
	}
}

// expiredGates returns the calls of officelevel.Require, and the comparisons of a node's level, with a number up to domain.MinLevel.
func expiredGates(files []*ast.File) (gates []ast.Expr) {
	literals := declaredLiterals(files)
	isLevel := func(e ast.Expr) bool {
		field, ok := e.(*ast.SelectorExpr)
		return ok && (field.Sel.Name == "Level" || field.Sel.Name == "CommandLevel")
	}
	for _, file := range files {
		isExpired := func(e ast.Expr) bool {
			text := types.ExprString(e)
			return slices.ContainsFunc([]string{text, literals[text], literals[file.Name.Name+"."+text]}, func(number string) bool {
				level, err := strconv.Atoi(number)
				return err == nil && level > 0 && level <= int(domain.MinLevel)
			})
		}
		for node := range ast.Preorder(file) {
			switch e := node.(type) {
			case *ast.CallExpr:
				if types.ExprString(e.Fun) == "officelevel.Require" && isExpired(e.Args[1]) {
					gates = append(gates, e)
				}
			case *ast.BinaryExpr:
				isOrder := slices.Contains([]token.Token{token.LSS, token.LEQ, token.GTR, token.GEQ}, e.Op)
				if isOrder && (isLevel(e.X) && isExpired(e.Y) || isLevel(e.Y) && isExpired(e.X)) {
					gates = append(gates, e)
				}
			}
		}
	}
	return gates
}

// declaredLiterals maps PACKAGE.NAME to the literal that it is declared with.
func declaredLiterals(files []*ast.File) map[string]string {
	literals := map[string]string{}
	for _, file := range files {
		for node := range ast.Preorder(file) {
			spec, ok := node.(*ast.ValueSpec)
			if !ok {
				continue
			}
			for i, value := range spec.Values {
				if literal, ok := value.(*ast.BasicLit); ok {
					literals[file.Name.Name+"."+spec.Names[i].Name] = literal.Value
				}
			}
		}
	}
	return literals
}

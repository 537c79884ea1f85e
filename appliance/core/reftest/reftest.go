// Package reftest supports the tests that generate the reference documentation from the source
// and fail when the committed copy is stale. Only tests import it.
package reftest

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// CheckFile fails the test unless the file at path contains want. If POSTHOUSE_UPDATE_DOCS is
// set, as it is by make docs, CheckFile writes the file instead.
func CheckFile(t *testing.T, path string, want []byte) {
	t.Helper()
	if os.Getenv("POSTHOUSE_UPDATE_DOCS") != "" {
		if err := os.WriteFile(path, want, 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%s is missing or stale: run make docs and commit the result", filepath.Base(path))
	}
}

// Source is the documentation found in one package.
type Source struct {
	// Comments maps "Name" and "Type.Field" to the comment of that declaration, on one line.
	Comments map[string]string
}

// ReadSource parses the non-test Go files in dir.
func ReadSource(t *testing.T, dir string) Source {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no Go files in %s: %v", dir, err)
	}
	s := Source{Comments: map[string]string{}}
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range file.Decls {
			if decl, ok := decl.(*ast.GenDecl); ok {
				s.add(decl)
			}
		}
	}
	return s
}

func (s Source) add(decl *ast.GenDecl) {
	for _, spec := range decl.Specs {
		switch spec := spec.(type) {
		case *ast.TypeSpec:
			s.Comments[spec.Name.Name] = firstComment(spec.Doc, decl.Doc)
			if fields, ok := spec.Type.(*ast.StructType); ok {
				for _, field := range fields.Fields.List {
					for _, name := range field.Names {
						s.Comments[spec.Name.Name+"."+name.Name] = firstComment(field.Doc, field.Comment)
					}
				}
			}
		case *ast.ValueSpec:
			name := spec.Names[0].Name
			s.Comments[name] = firstComment(spec.Doc, spec.Comment)
		}
	}
}

func firstComment(groups ...*ast.CommentGroup) string {
	for _, group := range groups {
		if group != nil {
			return strings.Join(strings.Fields(group.Text()), " ")
		}
	}
	return ""
}

// Describe turns the comment of a Go name into text for readers who never see that name:
// "Host is the host name." becomes "The host name.", and "Users lists users." becomes "Lists users."
func Describe(name, comment string) string {
	for _, prefix := range []string{name + " is ", name + " are ", name + " "} {
		if rest, ok := strings.CutPrefix(comment, prefix); ok {
			if strings.HasPrefix(rest, "and ") { // the comment covers several names
				break
			}
			comment = rest
			break
		}
	}
	if comment == "" {
		return ""
	}
	return strings.ToUpper(comment[:1]) + strings.TrimSuffix(comment[1:], ".") + "."
}

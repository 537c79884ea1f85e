package appliance

import (
	"cmp"
	"go/ast"
	"go/build"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"posthouse/appliance/core/reftest"
	"posthouse/appliance/core/setting"
)

// rawSelectors are the fields and methods of package domain that bypass the declarations.
var rawSelectors = []string{"Settings.Values", "Settings.Secrets", "User.Attributes", "Machine.Secret", "Machine.SealSecret",
	"Machine.Attribute"}

// sourceDeclaration is a literal of one of the types in declaredKind.
type sourceDeclaration struct {
	kind                setting.Kind
	name, file, comment string
}

// source is what the module's source files, without tests, do with the settings.
type source struct {
	files        *token.FileSet
	packages     map[string]*types.Package
	declarations []sourceDeclaration
	rawUses      []string
	flow         *mapFlow
	errors       []error
}

// readSource type-checks the packages that can reach the domain state. Other modules and the standard library are left
// unresolved, which keeps it fast.
var readSource = sync.OnceValue(func() *source {
	s := &source{files: token.NewFileSet(), packages: map[string]*types.Package{}, flow: newMapFlow()}
	for _, root := range []string{"../appliance", "../cmd", "../simtest", "../transport", "../mailstore"} {
		err := filepath.WalkDir(root, func(dir string, d fs.DirEntry, err error) error {
			if err != nil || !d.IsDir() {
				return err
			}
			if d.Name() == "testdata" {
				return fs.SkipDir
			}
			_, err = s.Import("posthouse/" + dir[len("../"):])
			return err
		})
		if err != nil {
			s.errors = append(s.errors, err)
		}
	}
	for _, write := range s.flow.writesTo(s.commandValues()) {
		s.rawUses = append(s.rawUses, s.files.Position(write).String())
	}
	return s
})

// commandValues returns the field Values of domain.SetSettings, or nil until its package has been read.
func (s *source) commandValues() (field types.Object) {
	if p := s.packages["posthouse/mesh/domain"]; p != nil {
		field, _, _ = types.LookupFieldOrMethod(p.Scope().Lookup("SetSettings").Type(), true, p, "Values")
	}
	return field
}

// Import implements types.Importer.
func (s *source) Import(path string) (*types.Package, error) {
	dir, isOurs := strings.CutPrefix(path, "posthouse/")
	if !isOurs {
		return nil, fs.ErrNotExist
	}
	if p, ok := s.packages[path]; ok {
		return p, nil
	}
	listed, _ := build.ImportDir("../"+dir, 0) // a folder may have no Go files
	var files []*ast.File
	for _, name := range listed.GoFiles {
		f, err := parser.ParseFile(s.files, filepath.Join("..", dir, name), nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			s.errors = append(s.errors, err)
			return nil, err
		}
		files = append(files, f)
	}
	isExempt := strings.HasPrefix(dir, "mesh") || dir == "appliance/core/setting"
	p, info := s.check(path, files, isExempt)
	s.packages[path] = p
	if !isExempt {
		for _, f := range files {
			s.inspect(f, info)
		}
	}
	return p, nil
}

func (s *source) check(path string, files []*ast.File, skipsBodies bool) (*types.Package, *types.Info) {
	info := &types.Info{
		Types:      map[ast.Expr]types.TypeAndValue{},
		Selections: map[*ast.SelectorExpr]*types.Selection{},
		Defs:       map[*ast.Ident]types.Object{},
		Uses:       map[*ast.Ident]types.Object{},
	}
	config := types.Config{Importer: s, IgnoreFuncBodies: skipsBodies, Error: func(error) {}}
	p, _ := config.Check(path, s.files, files, info) // the unresolved imports are errors
	return p, info
}

func (s *source) inspect(f *ast.File, info *types.Info) {
	for _, d := range f.Decls {
		s.flow.inspect(d, info, s.commandValues())
	}

	comments := map[ast.Expr]string{}
	isAssigned := map[ast.Expr]bool{}
	ast.Inspect(f, func(n ast.Node) bool {
		if isRawWrite(n, info) {
			s.rawUses = append(s.rawUses, s.files.Position(n.Pos()).String())
		}
		switch n := n.(type) {
		case *ast.GenDecl:
			for _, spec := range n.Specs {
				if v, ok := spec.(*ast.ValueSpec); ok && len(v.Values) == 1 {
					comment := cmp.Or(v.Doc.Text(), n.Doc.Text())
					comments[v.Values[0]] = reftest.Describe(v.Names[0].Name, strings.Join(strings.Fields(comment), " "))
				}
			}
		case *ast.AssignStmt:
			for _, target := range n.Lhs {
				isAssigned[target] = true
			}
		case *ast.SelectorExpr:
			if isRaw(n, info) && !isAssigned[n] { // the attributes of a new user are part of a command
				s.rawUses = append(s.rawUses, s.files.Position(n.Sel.Pos()).String())
			}
		case *ast.CompositeLit:
			if kind := declaredKind(n.Type); kind != "" {
				file := strings.TrimPrefix(s.files.Position(n.Pos()).Filename, "../")
				s.declarations = append(s.declarations, sourceDeclaration{kind, declaredName(n, info), file, comments[n]})
			}
		}
		return true
	})
}

func isRaw(e *ast.SelectorExpr, info *types.Info) bool {
	selection := info.Selections[e]
	if selection == nil { // the type is unknown if the user comes from a function of the standard library
		return e.Sel.Name == "Attributes" && info.Types[e].Type == nil
	}
	object := selection.Obj()
	if object.Pkg() == nil || object.Pkg().Path() != "posthouse/mesh/domain" {
		return false
	}
	return slices.ContainsFunc(rawSelectors, func(selector string) bool {
		typeName, name, _ := strings.Cut(selector, ".")
		raw, _, _ := types.LookupFieldOrMethod(object.Pkg().Scope().Lookup(typeName).Type(), true, object.Pkg(), name)
		return raw == object
	})
}

// isRawWrite reports whether n adds a value or secret to a command, or builds the key of a mailbox's row,
// without a method of its declaration.
func isRawWrite(n ast.Node, info *types.Info) bool {
	isName := func(e ast.Expr) bool {
		field, ok := e.(*ast.SelectorExpr)
		return ok && field.Sel.Name == "Name" && hasType(field.X, info, "setting.Key", "setting.Secret")
	}
	isCommandField := func(e ast.Expr) bool {
		field, ok := e.(*ast.SelectorExpr)
		return ok && hasType(field.X, info, "domain.SetSettings")
	}
	isEntry := func(e ast.Expr) bool {
		entry, ok := e.(*ast.IndexExpr)
		if !ok || hasType(entry, info, "bool") { // a set of names is no command
			return false
		}
		return isName(entry.Index) || isCommandField(entry.X)
	}

	switch n := n.(type) {
	case *ast.AssignStmt:
		replacesMap := slices.ContainsFunc(n.Lhs, isCommandField) && slices.ContainsFunc(n.Rhs, isFilledLiteral)
		return replacesMap || slices.ContainsFunc(n.Lhs, isEntry) || slices.ContainsFunc(n.Rhs, isName)
	case *ast.BinaryExpr:
		call, ok := n.X.(*ast.CallExpr)
		return ok && n.Op == token.ADD && types.ExprString(call.Fun) == "part.SettingsRows"
	case *ast.KeyValueExpr:
		return isName(n.Key)
	case *ast.CompositeLit:
		return hasType(n, info, "domain.SetSettings") && slices.ContainsFunc(n.Elts, isFilledLiteral)
	}
	return false
}

// isFilledLiteral reports whether e, or the value of the field e, is a literal with elements.
func isFilledLiteral(e ast.Expr) bool {
	if field, ok := e.(*ast.KeyValueExpr); ok {
		e = field.Value
	}
	literal, ok := e.(*ast.CompositeLit)
	return ok && len(literal.Elts) > 0
}

// hasType reports whether e has one of the named types or points to one, whatever its type arguments are.
func hasType(e ast.Expr, info *types.Info, names ...string) bool {
	name, _, _ := strings.Cut(types.TypeString(info.Types[e].Type, (*types.Package).Name), "[")
	return slices.Contains(names, strings.TrimPrefix(name, "*"))
}

func declaredKind(literalType ast.Expr) setting.Kind {
	if literalType == nil {
		return ""
	}
	name, _, _ := strings.Cut(types.ExprString(literalType), "[")
	return map[string]setting.Kind{"setting.Key": setting.KindValue, "setting.Secret": setting.KindSecret,
		"setting.Attribute": setting.KindAttribute, "setting.MailboxRow": setting.KindMailboxRow, "setting.Row": setting.KindRow,
		"setting.Publication": setting.KindPublication}[name]
}

// declaredName returns the Name of a declaration, or "" if it is not a constant.
func declaredName(literal *ast.CompositeLit, info *types.Info) string {
	for _, element := range literal.Elts {
		if field, ok := element.(*ast.KeyValueExpr); ok && types.ExprString(field.Key) == "Name" && info.Types[field.Value].Value != nil {
			return constant.StringVal(info.Types[field.Value].Value)
		}
	}
	return ""
}

func TestOnlyDeclarationsReadAndWrite(t *testing.T) {
	s := readSource()
	for _, err := range s.errors {
		t.Error(err)
	}
	for _, position := range s.rawUses {
		t.Errorf("%s: use a method of a declaration instead; see \"Settings\" in DESIGN.md", position)
	}
}

func TestEveryDeclarationIsListedOnce(t *testing.T) {
	s := readSource()
	for _, x := range s.declarations {
		switch count := len(Declared.Where(x.kind, func(d setting.Declaration) bool { return d.Name == x.name })); {
		case x.name == "" || x.comment == "":
			t.Errorf("%s: a declaration is a package variable with a comment and a constant Name", x.file)
		case count != 1:
			t.Errorf("%s: Declared in wire_parts.go has the %s %q %d times", x.file, x.kind, x.name, count)
		}
	}
	if len(s.declarations) != len(Declared) {
		t.Errorf("the source has %d declarations, and Declared has %d", len(s.declarations), len(Declared))
	}
}

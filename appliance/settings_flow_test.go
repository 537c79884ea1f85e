package appliance

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"testing"
)

// mapFlow follows the maps of texts through variables, fields, parameters and results, to find the writes to those that
// become the Values of a command. A function stands for its result.
type mapFlow struct {
	links  map[types.Object][]types.Object
	writes map[types.Object][]token.Pos
}

func newMapFlow() *mapFlow {
	return &mapFlow{links: map[types.Object][]types.Object{}, writes: map[types.Object][]token.Pos{}}
}

// holderOf returns the variable, field or function that has the map e, or nil.
func holderOf(e ast.Expr, info *types.Info) types.Object {
	switch e := e.(type) {
	case *ast.Ident:
		return info.ObjectOf(e)
	case *ast.SelectorExpr:
		return info.ObjectOf(e.Sel)
	case *ast.CallExpr:
		if types.ExprString(e.Fun) == "maps.Clone" {
			return holderOf(e.Args[0], info)
		}
		return holderOf(e.Fun, info)
	}
	return nil
}

func holdsTexts(holder types.Object) bool {
	if holder == nil || holder.Type() == nil {
		return false
	}
	t := holder.Type()
	if f, ok := t.(*types.Signature); ok && f.Results().Len() > 0 {
		t = f.Results().At(0).Type()
	}
	return t.String() == "map[string]string"
}

func (f *mapFlow) link(a, b types.Object) {
	if holdsTexts(a) && holdsTexts(b) {
		f.links[a] = append(f.links[a], b)
		f.links[b] = append(f.links[b], a)
	}
}

// inspect records the links and writes in a declaration. values is the field Values of domain.SetSettings.
func (f *mapFlow) inspect(d ast.Decl, info *types.Info, values types.Object) {
	ast.Inspect(d, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.AssignStmt:
			for i, target := range n.Lhs {
				if entry, ok := target.(*ast.IndexExpr); ok {
					holder := holderOf(entry.X, info)
					f.writes[holder] = append(f.writes[holder], entry.Pos())
				} else if i < len(n.Rhs) {
					f.assign(holderOf(target, info), n.Rhs[i], info)
				}
			}
		case *ast.KeyValueExpr:
			f.assign(holderOf(n.Key, info), n.Value, info)
		case *ast.FuncDecl:
			f.linkResults(info.ObjectOf(n.Name), n, info)
		case *ast.CallExpr:
			f.inspectCall(n, info, values)
		}
		return true
	})
}

func (f *mapFlow) assign(holder types.Object, value ast.Expr, info *types.Info) {
	f.link(holder, holderOf(value, info))
	if isFilledLiteral(value) {
		f.writes[holder] = append(f.writes[holder], value.Pos())
	}
	if function, ok := value.(*ast.FuncLit); ok {
		f.linkResults(holder, function.Body, info)
	}
}

func (f *mapFlow) linkResults(function types.Object, body ast.Node, info *types.Info) {
	ast.Inspect(body, func(n ast.Node) bool {
		if r, ok := n.(*ast.ReturnStmt); ok && len(r.Results) > 0 {
			f.link(function, holderOf(r.Results[0], info))
		}
		return true
	})
}

func (f *mapFlow) inspectCall(call *ast.CallExpr, info *types.Info, values types.Object) {
	switch types.ExprString(call.Fun) {
	case "maps.Copy":
		f.assign(holderOf(call.Args[0], info), call.Args[1], info)
	case "setting.Edit":
		if edit, ok := call.Args[2].(*ast.FuncLit); ok && len(edit.Type.Params.List[0].Names) > 0 {
			f.link(values, info.ObjectOf(edit.Type.Params.List[0].Names[0]))
		}
	}

	signature, ok := info.TypeOf(call.Fun).(*types.Signature)
	if !ok {
		return
	}
	for i := range min(len(call.Args), signature.Params().Len()) {
		parameter := signature.Params().At(i)
		isChanges := parameter.Name() == "changes" && parameter.Pkg().Name() == "setting"
		if isChanges {
			f.link(values, parameter)
		}
		f.assign(parameter, call.Args[i], info)
	}
}

// writesTo returns the writes to all maps that are linked to holder.
func (f *mapFlow) writesTo(holder types.Object) (writes []token.Pos) {
	linked := []types.Object{holder}
	for i := 0; i < len(linked); i++ {
		writes = append(writes, f.writes[linked[i]]...)
		for _, other := range f.links[linked[i]] {
			if !slices.Contains(linked, other) {
				linked = append(linked, other)
			}
		}
	}
	return writes
}

func TestRawWritesAreFoundThroughVariablesAndFunctions(t *testing.T) {
	const head = `package p
import ("maps"; "posthouse/appliance/core/setting"; "posthouse/mesh/domain")
var key setting.Key[string]
func raw() map[string]string { m := map[string]string{}; m["k"] = ""; return m }
func drop(m map[string]string) { m["k"] = "" }
func f(m map[string]string, c *domain.SetSettings) {`
	for body, want := range map[string]int{
		`key.Remove(m); c.Values = m`:                                    0,
		`m["k"] = ""; drop(raw())`:                                       0,
		`m["k"] = ""; c = &domain.SetSettings{Values: m}`:                1,
		`m["k"] = ""; key.Remove(m)`:                                     1,
		`m = map[string]string{"k": ""}; c.Values = m`:                   1,
		`c.Values = maps.Clone(raw())`:                                   1,
		`maps.Copy(c.Values, raw())`:                                     1,
		`g := func() map[string]string { return raw() }; c.Values = g()`: 1,
		`drop(c.Values)`:                                                 1,
		`setting.Edit(nil, nil, func(e map[string]string) error { drop(e); return nil })`: 1,
	} {
		s := readSource()
		file, err := parser.ParseFile(s.files, "p.go", head+body+"}", 0)
		if err != nil {
			t.Fatal(err)
		}
		_, info := s.check("p", []*ast.File{file}, false)
		flow := newMapFlow()
		for _, d := range file.Decls {
			flow.inspect(d, info, s.commandValues())
		}
		if got := len(flow.writesTo(s.commandValues())); got != want {
			t.Errorf("%s: found %d writes, want %d", body, got, want)
		}
	}
}

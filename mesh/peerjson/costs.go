package peerjson

import (
	"reflect"
	"sync"
)

// costs are the most bytes that one item of JSON can allocate, anywhere within a type.
type costs struct {
	element int64 // of an array
	member  int64 // of an object
}

// anyBytes covers an interface value, and the map, slice header or number that it refers to.
const anyBytes = 80

var costsByType sync.Map // reflect.Type to costs

func costsOf(t reflect.Type) costs {
	if c, ok := costsByType.Load(t); ok {
		return c.(costs)
	}
	w := walk{seen: map[visit]bool{}}
	w.visit(t, false)
	costsByType.Store(t, w.costs)
	return w.costs
}

type walk struct {
	costs
	seen map[visit]bool
}

type visit struct {
	t          reflect.Type
	isRepeated bool
}

// visit raises the costs to those of everything that t can contain. isRepeated says whether one JSON
// value can contain any number of t.
func (w *walk) visit(t reflect.Type, isRepeated bool) {
	if w.seen[visit{t, isRepeated}] {
		return
	}
	w.seen[visit{t, isRepeated}] = true
	switch t.Kind() {
	case reflect.Slice:
		w.element = max(w.element, size(t.Elem()))
		w.visit(pointee(t.Elem()), true)
	case reflect.Map:
		w.member = max(w.member, size(t.Key())+size(t.Elem()))
		w.visit(pointee(t.Elem()), true)
	case reflect.Pointer:
		if isRepeated {
			w.member = max(w.member, size(t.Elem()))
		}
		w.visit(t.Elem(), true)
	case reflect.Array:
		w.visit(t.Elem(), isRepeated)
	case reflect.Interface:
		w.element, w.member = max(w.element, anyBytes), max(w.member, anyBytes)
	case reflect.Struct:
		for f := range t.Fields() {
			if (f.IsExported() || f.Anonymous) && f.Tag.Get("json") != "-" {
				w.visit(f.Type, isRepeated)
			}
		}
	}
}

// size includes what a pointer refers to, which the decoder allocates even for a value of the wrong type.
func size(t reflect.Type) int64 {
	if t.Kind() == reflect.Pointer {
		return int64(t.Size()) + size(t.Elem())
	}
	return int64(t.Size())
}

func pointee(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

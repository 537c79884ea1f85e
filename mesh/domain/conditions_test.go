package domain

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
)

// prepare returns the code with which the master answers c, and applies c if that is OK.
func (r *rig) prepare(c Command) Code {
	r.t.Helper()
	prepared, err := r.m.Prepare(c.Encode(), founder, r.now.Std())
	if refusal, ok := errors.AsType[*Refusal](err); ok {
		return refusal.Result.Code
	} else if err != nil {
		r.t.Fatal(err)
	}
	if r.m.IsConditional(prepared) {
		r.t.Error("the fingerprint would reach the log")
	}
	r.index++
	result, err := r.m.ApplyResult(r.index, 7, prepared)
	if err != nil {
		r.t.Fatal(err)
	}
	return result.Code
}

func setValue(key, value string) Body { return &SetSettings{Values: map[string]string{key: value}} }

func TestConditionalCommands(t *testing.T) {
	for name, write := range map[string]func(text string) Body{
		"value":   func(s string) Body { return setValue("list", s) },
		"setting": func(s string) Body { return &SetSettings{MeshName: &s} },
		"secret": func(s string) Body {
			return &SetSettings{Secrets: map[string]*Sealed{"key": {Candidates: []byte(s), Key: 1}}}
		},
		"attribute": func(s string) Body { return &UpdateUser{User: id(3), Attributes: map[string]string{"list": s}} },
		"aliases":   func(s string) Body { return &UpdateUser{User: id(3), Aliases: &[]string{s + "@company.com"}} },
		"group": func(s string) Body {
			return &PutGroup{Group{ID: id(10), Address: "g@company.com", Name: s, Members: []Target{}}}
		},
		"alias": func(s string) Body {
			return &PutAlias{Alias{ID: id(10), Address: s + "@company.com", Targets: []Target{{ID: id(3)}}}}
		},
		"device": func(s string) Body {
			return &PutDevice{Device{ID: id(10), Name: s, CIDR: "192.168.1.7/32", Senders: []string{"scan@company.com"}}}
		},
		"domain": func(s string) Body { return &PutDomain{Domain{ID: id(10), Name: s + ".com"}} },
	} {
		t.Run(name, func(t *testing.T) {
			r := founded(t)
			conditional := func(n int, text string) Command {
				return Command{ID: id(n), Body: write(text), IfUnchanged: r.m.Fingerprint(write(text))}
			}
			expect := func(what string, c Command, want Code) {
				t.Helper()
				if !r.m.IsConditional(c.Encode()) {
					t.Fatalf("%s is not conditional", what)
				}
				if got := r.prepare(c); got != want {
					t.Fatalf("%s: got %s, want %s", what, got, want)
				}
			}
			winner, loser := conditional(100, "a"), conditional(101, "b")
			r.ok(setValue("other", "x"))
			r.ok(&UpdateUser{User: id(3), Name: new("Other"), Attributes: map[string]string{"other": "x"}})
			expect("the first writer, after unrelated changes", winner, OK)
			expect("the second writer", loser, Stale)
			expect("a retry of the first writer", winner, OK)
			expect("the second writer after reading again", conditional(102, "b"), OK)

			var snapshot bytes.Buffer
			restored := NewMachine()
			if _, err := r.m.Snapshot().WriteTo(&snapshot); err != nil {
				t.Fatal(err)
			}
			if err := restored.Restore(&snapshot); err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(restored.Fingerprint(write("c")), r.m.Fingerprint(write("c"))) {
				t.Error("a node that started from a snapshot has another fingerprint")
			}
		})
	}
}

// Nodes of different versions compare fingerprints.
func TestFingerprintsAreStable(t *testing.T) {
	r := founded(t)
	r.ok(setValue("list", "a"))
	got := fmt.Sprintf("%.8x %.8x %.8x", r.m.Fingerprint(setValue("list", "b")), r.m.Fingerprint(&UpdateUser{User: id(3), Name: new("")}),
		r.m.Fingerprint(&PutDomain{Domain{ID: id(2)}}))
	if want := "feec6bc1cc3262ed 185f0859d0cf2fac ae797c804b53b97c"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestReservedValues(t *testing.T) {
	r := founded(t)
	r.m.Reserve(func(key string) bool { return strings.HasPrefix(key, "replica.") || strings.HasPrefix(key, "stolen.") })
	for i := r.m.ValueCount(); i < MaxOrdinaryValues-1; i++ {
		r.ok(setValue(fmt.Sprint("filler.", i), "x"))
	}
	for _, step := range []struct {
		name string
		id   int
		body Body
		want Code
	}{
		{"the last ordinary key", 100, setValue("last", "x"), OK},
		{"one more", 101, setValue("more", "x"), Limit},
		{"a reserved key", 102, setValue("replica.lost.1", "yes"), OK},
		{"a reserved and an ordinary key", 103, &SetSettings{Values: map[string]string{"stolen.1": "x", "more": "x"}}, Limit},
		{"another reserved key", 104, setValue("stolen.1", "x"), OK},
		{"a new place for replicas", 108, setValue("replica.1", "2"), OK},
		{"a key that takes the place of another", 109, &SetSettings{Values: map[string]string{"filler.100": "", "moved": "x"}}, OK},
		{"a change", 105, setValue("last", "y"), OK},
		{"the removal of an absent key", 106, setValue("more", ""), OK},
		{"a removal", 107, setValue("last", ""), OK},
		{"a retry of an applied command", 100, setValue("last", "x"), OK},
	} {
		if got := r.prepare(Command{ID: id(step.id), Body: step.body}); got != step.want {
			t.Errorf("%s: got %s, want %s", step.name, got, step.want)
		}
	}
	r.ok(setValue("more", "from the log of an older master"))
}

func TestConditionalDeletions(t *testing.T) {
	for deletion, write := range map[Body]func(text string) Body{
		&DeleteAlias{ID: id(10)}: func(s string) Body {
			return &PutAlias{Alias{ID: id(10), Address: "info@company.com", Targets: []Target{{Address: s + "@example.net"}}}}
		},
		&DeleteDevice{ID: id(10)}: func(s string) Body {
			return &PutDevice{Device{ID: id(10), Name: "copier", CIDR: "192.168.1.7/32", Senders: []string{s + "@company.com"}}}
		},
	} {
		r := founded(t)
		r.ok(write("a"))
		before := r.m.Fingerprint(deletion)
		r.ok(write("b"))
		if got := r.prepare(Command{ID: id(100), Body: deletion, IfUnchanged: before}); got != Stale {
			t.Errorf("%T of a changed record: got %s", deletion, got)
		}
		if got := r.prepare(Command{ID: id(101), Body: deletion, IfUnchanged: r.m.Fingerprint(deletion)}); got != OK {
			t.Errorf("%T after reading again: got %s", deletion, got)
		}
	}
}

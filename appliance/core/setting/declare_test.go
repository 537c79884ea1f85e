package setting

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"posthouse/mesh"
	"posthouse/mesh/domain"
)

var label = Label{Name: "label"}

func TestIncompleteDeclarationsPanic(t *testing.T) {
	for want, item := range map[string]interface{ declaration() Declaration }{
		"Label.Name":          Attribute{Name: "a"},
		"AfterTheft":          Secret{Name: "a", Label: label},
		"end with a dot":      Key[string]{Name: "a", Label: label, Owner: Domain},
		"needs an Owner":      Key[string]{Name: "a.", Label: label},
		"cannot be carried":   Key[string]{Name: "a", Label: label, Merge: Carry},
		"cannot be inherited": Secret{Name: "a.", Label: label, Owner: Office, AfterTheft: Advice{Text: "Replace it."}},
		"MergeNote":           Key[string]{Name: "a.", Label: label, Owner: Domain, MergeNote: "It applies."},
	} {
		t.Run(want, func(t *testing.T) {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
					t.Errorf("got %s", got)
				}
			}()
			Declare(item)
		})
	}
}

func TestOwnersDecideInheritanceAndRemoval(t *testing.T) {
	c := Declare(Key[string]{Name: "mode.", Label: label, Owner: Office}, Key[string]{Name: "own.", Label: label, Owner: Office},
		Key[string]{Name: "lost.", Label: label, Owner: Machine}, Key[string]{Name: "homes", Label: label, HoldsOfficeIDs: true},
		Key[string]{Name: "slogan.", Label: label, Owner: Domain},
		Secret{Name: "token.", Label: label, Owner: Domain, AfterTheft: Advice{Text: "Replace it."}})
	lost, next := mesh.NodeID(1).String(), mesh.NodeID(2).String()
	changes := map[string]string{}
	c.Inherit(Pending(map[string]string{"mode." + lost: "a", "own." + lost: "b", "own." + next: "c", "lost." + lost: lost,
		"homes": "x " + lost}), changes, 1, 2)
	want := map[string]string{"mode." + lost: "", "mode." + next: "a", "own." + lost: "", "homes": "x " + next}
	if !maps.Equal(changes, want) {
		t.Errorf("the replacement gets %q", changes)
	}
	id := mesh.ID{2}.String()
	removal := c.DomainRemoval(mesh.ID{2})
	if !maps.Equal(removal.Values, map[string]string{"slogan." + id: ""}) ||
		!maps.Equal(removal.Secrets, map[string]*domain.Sealed{"token." + id: nil}) {
		t.Errorf("the removal is %+v", removal)
	}
}

func TestExposedNamesTheOwnerUntilTheSecretIsStoredAgain(t *testing.T) {
	token := Secret{Name: "token.", Label: label, Owner: Domain, AfterTheft: Advice{Text: "Replace the token of %s."}}
	o := newOffice(t)
	store := func() (got []string) {
		o.elsewhere(token.For(mesh.ID{2}.String()).Command(&domain.Sealed{Candidates: []byte("box"), Key: 1}))
		for _, x := range Declare(token).Exposed(o.master, 2) {
			got = append(got, fmt.Sprintf("%s %s %t", x.Kind, x.Advice, x.IsPending))
		}
		return got
	}
	for _, isPending := range []string{"true", "false"} {
		if got := store(); !slices.Equal(got, []string{"token Replace the token of company.test. " + isPending}) {
			t.Errorf("got %q", got)
		}
	}
}

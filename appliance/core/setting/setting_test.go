package setting

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

var (
	anna    = mesh.ID{3}
	members = Key[[]string]{Name: "members.", Codec: List(",")}.For("hr")
)

// office is a company whose copy of the state receives the master's log only when it proposes or catches up.
type office struct {
	t             *testing.T
	master, state *domain.Machine
	log           [][]byte
	catchUpErr    error
}

func newOffice(t *testing.T) *office {
	o := &office{t: t, master: domain.NewMachine(), state: domain.NewMachine()}
	box, seal := domain.Sealed{Candidates: []byte("box"), Key: 1}, mesh.SealKey{1}
	o.commit((&domain.Command{ID: identity.NewID(), Body: &domain.Found{Lineage: mesh.ID{1},
		Admin:  domain.Admin{ID: mesh.ID{4}, Name: "admin", Verifier: box},
		Key:    domain.CandidateKey{Number: 1, Public: seal, Wraps: []domain.Wrap{{Node: 1, Box: []byte("wrap")}}},
		Node:   domain.AdmitNode{ID: 1, Name: "hq", Key: mesh.KeyHash{1}, Seal: seal, Voter: true, Level: domain.Level},
		Domain: domain.Domain{ID: mesh.ID{2}, Name: "company.test"},
		User:   domain.User{ID: anna, Mailbox: mesh.MailboxID{1}, Address: "anna@company.test", Home: 1}}}).Encode())
	if err := o.catchUp(t.Context()); err != nil || !o.state.Founded() {
		t.Fatal("the company was not founded", err)
	}
	return o
}

func (o *office) commit(command []byte) domain.Result {
	o.log = append(o.log, command)
	result, err := o.master.ApplyResult(uint64(len(o.log)), 1, command)
	if err != nil {
		o.t.Fatal(err)
	}
	return result
}

// elsewhere applies a command of another office at the master.
func (o *office) elsewhere(body domain.Body) {
	o.commit((&domain.Command{ID: identity.NewID(), Body: body}).Encode())
}

func (o *office) setElsewhere(text string) {
	o.elsewhere(&domain.SetSettings{Values: map[string]string{members.Name: text}})
}

func (o *office) catchUp(context.Context) error {
	for i, _ := o.state.Applied(); o.catchUpErr == nil && i < uint64(len(o.log)); i++ {
		if _, err := o.state.Apply(i+1, 1, o.log[i]); err != nil {
			return err
		}
	}
	return o.catchUpErr
}

func (o *office) propose(ctx context.Context, body domain.Body, ifUnchanged []byte) (domain.Result, error) {
	command, err := o.master.Prepare((&domain.Command{ID: identity.NewID(), Body: body, IfUnchanged: ifUnchanged}).Encode(), 1, time.Now())
	if refusal, ok := errors.AsType[*domain.Refusal](err); ok {
		return refusal.Result, err
	} else if err != nil {
		o.t.Fatal(err)
	}
	result := o.commit(command)
	return result, errors.Join(result.Err(), o.catchUp(ctx))
}

func (o *office) State() *domain.Machine { return o.state }

func (o *office) Update(ctx context.Context, build func() (domain.Body, error)) (domain.Result, error) {
	return Updater{State: o.state, CatchUp: o.catchUp, Propose: o.propose}.Update(ctx, build)
}

func TestUpdateAtAnOfficeThatIsBehind(t *testing.T) {
	errEmpty, errNoMaster := errors.New("empty"), errors.New("no master")
	add := func(list *[]string) error { *list = append(*list, "c"); return nil }
	removeAll := func(list *[]string) error { *list = nil; return nil }
	removeFirst := func(list *[]string) error {
		if len(*list) == 0 {
			return errEmpty
		}
		*list = (*list)[1:]
		return nil
	}
	for _, tt := range []struct {
		name, atMaster, want string
		edit                 func(*[]string) error
		catchUpErr, wantErr  error
		wantCommands         int
	}{
		{name: "conflict", atMaster: "a,b", edit: add, want: "a,b,c", wantCommands: 1},
		{name: "apparently no change", atMaster: "a,b", edit: removeAll, wantCommands: 1},
		{name: "apparent refusal", atMaster: "a,b", edit: removeFirst, want: "b", wantCommands: 1},
		{name: "no change", edit: removeAll},
		{name: "refusal", edit: removeFirst, wantErr: errEmpty},
		{name: "no change, no master", atMaster: "a", edit: removeAll, catchUpErr: errNoMaster, wantErr: errNoMaster, want: "a"},
		{name: "refusal, no master", edit: removeFirst, catchUpErr: errNoMaster, wantErr: errEmpty},
	} {
		t.Run(tt.name, func(t *testing.T) {
			o := newOffice(t)
			o.setElsewhere(tt.atMaster)
			o.catchUpErr = tt.catchUpErr
			before := len(o.log)
			err := members.Update(t.Context(), o, tt.edit)
			got, commands := o.master.Settings().Values["members.hr"], len(o.log)-before
			if !errors.Is(err, tt.wantErr) || got != tt.want || commands != tt.wantCommands {
				t.Errorf("got %q, %d commands, %v; want %q, %d, %v", got, commands, err, tt.want, tt.wantCommands, tt.wantErr)
			}
		})
	}
}

func TestUpdateRepeatsAnEditDuringWhichTheStateChanged(t *testing.T) {
	o := newOffice(t)
	o.setElsewhere("a")
	err := members.Update(t.Context(), o, func(list *[]string) error {
		*list = append(*list, "b")
		return o.catchUp(t.Context())
	})
	if got := members.Get(o.master); err != nil || len(got) != 2 {
		t.Errorf("got %v, %v; want a and b", got, err)
	}
}

func TestUpdateGivesUp(t *testing.T) {
	o := newOffice(t)
	err := members.Update(t.Context(), o, func(list *[]string) error {
		o.setElsewhere(identity.NewID().String())
		*list = []string{"mine"}
		return nil
	})
	if refusal, ok := errors.AsType[*apitypes.Error](err); !ok || refusal.Kind != apitypes.Conflict {
		t.Errorf("got %v, want a conflict", err)
	}
}

func TestOnlySetOverwritesAnUnreadableValue(t *testing.T) {
	o, count := newOffice(t), Key[int]{Name: members.Name, Codec: Int()}
	o.setElsewhere("many")
	if err := count.Update(t.Context(), o, func(n *int) error { *n++; return nil }); err == nil || count.Get(o.state) != 0 {
		t.Errorf("Update: got %d, %v; want an error", count.Get(o.state), err)
	}
	if err := count.Set(t.Context(), o, 7); err != nil || count.Get(o.state) != 7 {
		t.Errorf("Set: got %d, %v; want 7", count.Get(o.state), err)
	}
}

func TestEditUser(t *testing.T) {
	o := newOffice(t)
	extend := func(u *domain.User, changes map[string]string) error {
		changes["digits"] = u.Attributes["digits"] + "6"
		return nil
	}
	o.elsewhere(&domain.UpdateUser{User: anna, Attributes: map[string]string{"digits": "5"}})
	err := EditUser(t.Context(), o, anna, extend)
	if u, _ := o.state.User(anna); err != nil || u.Attributes["digits"] != "56" {
		t.Errorf("got %v, %v; want 56", u.Attributes, err)
	}
	refusal, ok := errors.AsType[*domain.Refusal](EditUser(t.Context(), o, mesh.ID{9}, extend))
	if !ok || refusal.Result.Code != domain.NotFound {
		t.Errorf("an unknown user: got %v", refusal)
	}
}

func TestPieces(t *testing.T) {
	document, values := Key[string]{Name: "doc.", Codec: String[string](), Pieces: Numbered(3)}, map[string]string{}
	long := "[" + strings.Repeat("ž", 3000) + "]"
	if err := document.Put(values, long); err != nil || document.Text(Pending(values)) != long {
		t.Errorf("a long document was not stored: %v", err)
	}
	if first := values["doc.0"]; !utf8.ValidString(first) || len(first) != 4095 {
		t.Errorf("the first piece has %d bytes, or is not UTF-8", len(first))
	}
	if err := document.Put(values, "x"); err != nil || !maps.Equal(values, map[string]string{"doc.0": "[x]", "doc.1": "", "doc.2": ""}) {
		t.Errorf("a short document: got %q, %v", values, err)
	}
	if err := document.Put(values, strings.Repeat("x", 3*maxPieceBytes+1)); !errors.Is(err, ErrTooLarge) {
		t.Errorf("got %v, want ErrTooLarge", err)
	}
}

func checkCodec[T any](t *testing.T, codec Codec[T], value T, text string) {
	t.Helper()
	var zero T
	for text, value := range map[string]T{text: value, "": zero} {
		if got, err := codec.Encode(value); err != nil || got != text {
			t.Errorf("Encode(%v) = %q, %v; want %q", value, got, err, text)
		}
		if got, err := codec.Decode(text); err != nil || !reflect.DeepEqual(got, value) {
			t.Errorf("Decode(%q) = %v, %v; want %v", text, got, err, value)
		}
	}
}

func TestCodecs(t *testing.T) {
	type record struct{ N int }
	checkCodec(t, String[string](), "text", "text")
	checkCodec(t, Flag("on"), true, "on")
	checkCodec(t, Int(), -7, "-7")
	checkCodec(t, List(" "), []string{"a", "b"}, "a b")
	checkCodec(t, JSON[record](), record{1}, `{"N":1}`)
	checkCodec(t, JSON[*record](), &record{}, `{"N":0}`)
	if text, err := List(" ").Encode([]string{"a b"}); err == nil {
		t.Errorf("an item with the separator was stored as %q", text)
	}
}

func TestUnrelatedCommandsDoNotStarveAnUpdate(t *testing.T) {
	o := newOffice(t)
	err := members.Update(t.Context(), o, func(list *[]string) error {
		o.elsewhere(&domain.UpdateUser{User: anna, Name: new(identity.NewID().String())})
		*list = append(*list, "c")
		return o.catchUp(t.Context())
	})
	if got := members.Get(o.master); err != nil || !reflect.DeepEqual(got, []string{"c"}) {
		t.Errorf("the members are %q: %v", got, err)
	}
}

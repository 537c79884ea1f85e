package domain

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func numbered(count int, value string) map[string]string {
	values := map[string]string{}
	for i := range count {
		values[fmt.Sprint("key.", i)] = value
	}
	return values
}

func finalized(t *testing.T) *rig {
	r := founded(t)
	r.ok(&ReportVersion{Node: founder, Level: Level})
	r.ok(&Finalize{})
	return r
}

// The fixtures of 1.3 were written by that release, and have every field of every command and record.
func TestUnfinalizedBytesAreThoseOfTheLastEarlierRelease(t *testing.T) {
	released := filepath.Join("testdata", "released", "a489c6a0")
	m := NewMachine()
	for i, b := range smallCompany() {
		c := Command{ID: id(500 + i), Actor: "anna", Via: founder, At: Time(1_800_000_000_000 + 1000*i), Body: b}
		if want := entries(t, filepath.Join(released, "log"))[i]; !bytes.Equal(c.Encode(), want) {
			t.Errorf("%s is %x, was %x", b.kind(), c.Encode(), want)
		}
		if _, err := m.ApplyResult(uint64(i+1), 1, c.Encode()); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(filepath.Join(released, "snapshot"))
	if err != nil {
		t.Fatal(err)
	}
	var snapshot bytes.Buffer
	m.Snapshot().WriteTo(&snapshot)
	if !bytes.Equal(snapshot.Bytes(), want) {
		t.Error("the snapshot differs")
	}
	for _, b := range entries(t, filepath.Join(released, "fields")) {
		if b[0] != 0 {
			continue
		}
		if c, err := Decode(b[1:]); err != nil || !bytes.Equal(c.Encode(), b[1:]) {
			t.Errorf("%x changes when it is encoded again: %v", b[1:], err)
		}
	}
}

func TestFinalizeNeedsEveryMemberAndRunsAlone(t *testing.T) {
	r := founded(t)
	r.ok(&ReportVersion{Node: founder, Level: Level})
	r.ok(&AdmitNode{ID: branch, Name: "plzen", Key: key(2), Seal: sealKey(branch), Level: finalLevel - 1})
	command := (&Command{ID: id(100), Body: &Finalize{}}).Encode()
	if _, err := r.m.Prepare(command, founder, r.now.Std()); !errors.Is(err, ErrVersion) || !strings.Contains(err.Error(), "plzen") {
		t.Errorf("beside an older member: %v", err)
	}
	r.ok(&ReportVersion{Node: branch, Level: finalLevel})
	if _, err := r.m.Prepare(command, founder, r.now.Std()); err != nil {
		t.Errorf("after the update: %v", err)
	}
	if !r.m.IsConditional(command) {
		t.Error("an older node could be admitted between the check and the command")
	}
}

func TestFinalizeRaisesTheLimits(t *testing.T) {
	r := finalized(t)
	first, _ := r.m.Finalization()
	r.ok(&Finalize{})
	if again, _ := r.m.Finalization(); again != first {
		t.Error("a second command replaced the first")
	}

	r.ok(&SetSettings{Values: numbered(3583, "x")})
	for i, want := range []Code{OK, Limit} {
		if got := r.prepare(Command{ID: id(100 + i), Body: setValue(fmt.Sprint("ordinary.", i), "x")}); got != want {
			t.Errorf("value %d: got %s, want %s", 3584+i, got, want)
		}
	}
	r.m.Reserve(func(key string) bool { return key == "stolen.1" })
	if got := r.prepare(Command{ID: id(102), Body: setValue("stolen.1", "x")}); got != OK {
		t.Errorf("a reserved key: %s", got)
	}
	r.ok(&SetSettings{Values: numbered(4094, "x")})
	r.no(Limit, setValue("one more", "x"))

	user := User{ID: id(10), Mailbox: box(10), Address: "eva@company.com", Home: founder, Attributes: numbered(256, "x")}
	if got := r.prepare(Command{ID: id(103), Body: &CreateUser{user}}); got != OK {
		t.Errorf("a user with 256 attributes: %s", got)
	}
	if result := r.do(&UpdateUser{User: user.ID, Attributes: map[string]string{"one more": "x"}}); result.Code != Limit {
		t.Errorf("attribute 257: %+v", result)
	}

	secrets := map[string]*Sealed{}
	for name := range numbered(MaxSecrets+1, "") {
		secrets[name] = &Sealed{Candidates: []byte("x"), Key: 1}
	}
	if result := r.do(&SetSettings{Secrets: secrets}); result.Code != Limit {
		t.Errorf("secret 257: %+v", result)
	}
}

func TestLargestFinalizedStateSurvivesASnapshot(t *testing.T) {
	r := finalized(t)
	key := func(i int) string { return fmt.Sprintf("%0*d", maxKey, i) }
	value := strings.Repeat("x", maxValue)
	for from := 0; from < FinalLimits().Values; from += 128 {
		values := map[string]string{}
		for i := range 128 {
			values[key(from+i)] = value
		}
		r.ok(&SetSettings{Values: values})
		if from < FinalLimits().Attributes {
			r.ok(&UpdateUser{User: id(3), Attributes: values})
		}
	}
	for i := range MaxSecrets {
		r.ok(&SetSettings{Secrets: map[string]*Sealed{key(i): {Candidates: make([]byte, maxSecret), Key: 1}}})
	}
	if m := reopened(t, r.m); m.Hash() != r.m.Hash() || m.Limits() != FinalLimits() {
		t.Error("the snapshot gives another state")
	}
}

func TestFinalizedCompanyAdmitsNoOlderNode(t *testing.T) {
	r := finalized(t)
	ask := &AskAdmission{ID: id(60), Key: key(2), Seal: sealKey(branch), Name: "plzen"}
	r.ok(ask)
	ask.Level = finalLevel
	r.ok(ask)
	if p, ok := r.m.OpenRequest(ask.Key, r.now); !ok || p.Level != finalLevel {
		t.Errorf("the repeated request is %+v", p)
	}
	admission := &AdmitNode{ID: branch, Name: "plzen", Key: key(2), Seal: sealKey(branch), Level: finalLevel - 1}
	if result := r.do(admission); result.Code != Conflict || !strings.Contains(result.Text, "plzen must run Posthouse 1.4") {
		t.Errorf("an older node: %+v", result)
	}
	admission.Level = finalLevel
	r.ok(admission)
}

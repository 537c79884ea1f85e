package simtest

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// runWithBranchOffice runs a scenario with two candidates and praha, which joined as a plain member and never was a candidate. Its
// election stores its files on the real disk.
func runWithBranchOffice(t *testing.T, f func(t *testing.T, w *World)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := NewWorld(t, "hq", "plzen", "praha")
		defer w.Close()
		all := w.Offices
		w.Offices = all[:2]
		w.Found()
		w.Offices = all
		praha := w.Office("praha")
		praha.votesOnDisk = true
		praha.Start()
		w.Until("praha has started", time.Minute, func() bool { return praha.Status().State == "fresh" && len(praha.Status().Conditions) > 0 })
		token, err := api.CreateToken.Call(Ctx(), w.Office("hq").API(), apitypes.TokenRequest{BranchOnly: true})
		if err != nil {
			t.Fatal(err)
		}
		w.join(t, "praha", apitypes.JoinRequest{Target: token.Secret, At: w.joinAddress("hq")})
		w.Until("praha serves", time.Minute, func() bool { return praha.Status().State == serving && w.Equal() })
		if err := w.addUser("hq", "praha", "praha"); err != nil {
			t.Fatal(err)
		}
		w.Until("all copies are equal", 10*time.Second, w.Equal)
		f(t, w)
	})
}

// submits logs in at an office's submission port. It returns "" on success, and otherwise the office's reply.
func (w *World) submits(office, user, password string) string {
	c, err := w.smtp(office, 587, user+"@"+Domain, password)
	if err != nil {
		return err.Error()
	}
	c.close()
	return ""
}

// everybody checks that each of the users can log in at each of the offices.
func (w *World) everybody(t *testing.T, offices, users []string) {
	t.Helper()
	for _, o := range offices {
		for _, u := range users {
			if said := w.submits(o, u, testPassword); said != "" {
				t.Errorf("%s does not log in at %s: %s", u, o, said)
			}
		}
	}
}

// The CPU work is equal too, which virtual time cannot show; see rules_test.go in simtest/processes.
func TestUnknownUserIsAnsweredLikeWrongPassword(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		n := 0
		for _, office := range []string{"hq", "praha"} { // a candidate and a plain member
			guess := func(user string) (said string, took time.Duration) {
				n++
				began := time.Now()
				_, err := w.smtpFrom(netip.AddrFrom4([4]byte{203, 0, 113, byte(n)}), office, 587, user+"@"+Domain, "wrong")
				if err == nil {
					t.Fatalf("%s logged in", user)
				}
				_, said, _ = strings.Cut(err.Error(), ": ") // strip the command
				return said, time.Since(began).Truncate(100 * time.Millisecond)
			}
			want, late := guess(office)
			if !strings.Contains(want, "535") || late < time.Second {
				t.Errorf("%s: a wrong password: %q after %v", office, want, late)
			}
			if said, took := guess("nobody"); said != want || took != late {
				t.Errorf("%s: a name that nobody has: %q after %v; a wrong password: %q after %v", office, said, took, want, late)
			}
		}
	})
}

func TestRemoteLoginIsCheckedByHome(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		w.everybody(t, []string{"praha"}, []string{"praha", "plzen"})
		began := time.Now()
		if said := w.submits("praha", "hq", "wrong"); !strings.Contains(said, "535") {
			t.Errorf("a wrong password: %q", said)
		}
		if took := time.Since(began); took < time.Second {
			t.Errorf("a wrong password is answered after %v", took)
		}
		if _, err := w.LogInAs("praha", "hq", "wrong"); err == nil || !strings.Contains(err.Error(), "AUTHENTICATIONFAILED") {
			t.Errorf("a wrong password at another office's IMAP: %v", err)
		}
		began = time.Now()
		w.Cut("praha").FromAll()
		time.Sleep(20 * time.Second)
		// A recently verified password still works. A user who never logged in here must wait.
		w.everybody(t, []string{"praha"}, []string{"praha", "plzen"})
		if said := w.submits("praha", "hq", testPassword); !strings.Contains(said, "454 4.7.0") {
			t.Errorf("nobody to ask: %q", said)
		}
		if said := w.submits("praha", "plzen", "wrong"); !strings.Contains(said, "454 4.7.0") {
			t.Errorf("a wrong password, nobody to ask: %q", said)
		}
		if _, err := w.LogInAs("praha", "hq", testPassword); err == nil || !strings.Contains(err.Error(), "UNAVAILABLE") {
			t.Errorf("nobody to ask for an IMAP log-in: %v", err)
		}
		time.Sleep(10*time.Minute - time.Since(began))
		if said := w.submits("praha", "plzen", testPassword); !strings.Contains(said, "454") {
			t.Errorf("after ten minutes: %q", said)
		}
		w.everybody(t, []string{"praha"}, []string{"praha"})
		w.HealAll()
		w.Until("log-ins work again", 10*time.Second, func() bool { return w.submits("praha", "hq", testPassword) == "" })
		// A changed password applies immediately, and the old one is not cached.
		w.everybody(t, []string{"praha"}, []string{"plzen"})
		password := "another-password"
		if _, err := api.ChangeUser.Call(Ctx(), w.Office("hq").API(),
			apitypes.UserChange{Address: "plzen@" + Domain, Password: &password}); err != nil {
			t.Fatal(err)
		}
		w.Until("praha has heard of it", time.Minute, w.Equal)
		if said := w.submits("praha", "plzen", testPassword); said == "" {
			t.Error("the old password still works")
		}
		w.Until("the new password works", time.Second, func() bool { return w.submits("praha", "plzen", "another-password") == "" })
	})
}

func TestLoginsWorkRightAfterCandidatesChange(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		yes, no := true, false
		offices := w.Names()
		for _, step := range []apitypes.NodeChange{{Name: "praha", Candidate: &yes}, {Name: "plzen", Candidate: &no},
			{Name: "praha", Candidate: &no}, {Name: "plzen", Candidate: &yes}} {
			if err := api.ChangeNode.Do(Ctx(), w.Office("hq").API(), step); err != nil {
				t.Fatal(err)
			}
			w.Until("all copies are equal", time.Minute, w.Equal)
			w.Cut("praha").FromAll() // it has all that it needs for its own users
			w.everybody(t, []string{"praha"}, []string{"praha"})
			if *step.Candidate && step.Name == "praha" {
				w.everybody(t, []string{"praha"}, offices)
			}
			w.HealAll()
			w.Until("the line is back", time.Minute, func() bool { return w.submits("praha", "hq", testPassword) == "" })
			w.everybody(t, offices, offices)
		}
		if err := api.RevokeNode.Do(Ctx(), w.Office("hq").API(), "plzen"); err != nil {
			t.Fatal(err)
		}
		w.everybody(t, []string{"hq", "praha"}, []string{"hq", "praha"})
		if err := api.ChangeNode.Do(Ctx(), w.Office("hq").API(), apitypes.NodeChange{Name: "hq", Candidate: &no}); err == nil {
			t.Error("nobody is left who may lead")
		}
	})
}

func TestPlainMembersDiskHoldsNoOtherSecrets(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		password := "changed-password"
		if _, err := api.ChangeUser.Call(Ctx(), w.Office("hq").API(),
			apitypes.UserChange{Address: "plzen@" + Domain, Password: &password}); err != nil {
			t.Fatal(err)
		}
		w.everybody(t, []string{"praha"}, []string{"praha", "hq"})
		w.Office("praha").Stop()
		dir, seen := w.Office("praha").cfg.DataDir, 0
		authority := w.authority(t, "hq")
		if err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return err
			}
			seen++
			b, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			if bytes.Contains(b, []byte("$argon2id$")) {
				t.Errorf("%s holds a verifier", path)
			}
			for rest := b; ; {
				at := bytes.Index(rest, []byte("-----BEGIN PRIVATE KEY"))
				if at < 0 {
					return nil
				}
				block, after := pem.Decode(rest[at:])
				if block == nil {
					t.Errorf("%s holds a part of a private key", path)
					return nil
				}
				key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
				if err != nil || authority.PublicKey.(*ecdsa.PublicKey).Equal(key.(*ecdsa.PrivateKey).Public()) {
					t.Errorf("%s holds the authority's key (%v)", path, err)
				}
				rest = after
			}
		}); err != nil {
			t.Fatal(err)
		}
		if logs, _ := filepath.Glob(filepath.Join(dir, "election", "*", "*")); len(logs) == 0 || seen < 5 {
			t.Errorf("only %d files were looked at, of the election %q", seen, logs)
		}
		w.Start("praha")
	})
}

// authority returns the CA certificate that signed the certificate that an office presents to clients.
func (w *World) authority(t *testing.T, office string) *x509.Certificate {
	t.Helper()
	c, err := w.smtp(office, 587, office+"@"+Domain, testPassword)
	if err != nil {
		t.Fatal(err)
	}
	defer c.close()
	chain := c.c.(*tls.Conn).ConnectionState().PeerCertificates
	if len(chain) != 2 || chain[0].CheckSignatureFrom(chain[1]) != nil {
		t.Fatalf("%s shows %d certificates", office, len(chain))
	}
	return chain[1]
}

func TestAnyCandidateSignsForClientsAndChecksAnAdminsPassword(t *testing.T) {
	foundedWithRealHashing(t, []string{"hq", "plzen", "praha", "brno", "cheb"}, 3, func(t *testing.T, w *World) {
		ca := w.authority(t, "hq")
		token, err := api.CreateToken.Call(Ctx(), w.Office("hq").API(), apitypes.TokenRequest{BranchOnly: true})
		if err != nil {
			t.Fatal(err)
		}
		w.Until("all copies are equal", 10*time.Second,
			func() bool { return w.Office("hq").Status().StateHash == w.Office("plzen").Status().StateHash })
		w.Kill("hq") // the founder, permanently
		w.Until("another node leads", time.Minute, func() bool { m := w.Office("plzen").Status().Master; return m != "" && m != "hq" })
		w.join(t, "brno", apitypes.JoinRequest{Target: token.Secret, At: netip.AddrPortFrom(w.Office("plzen").Addr, 44337).String()})
		w.Until("brno serves", time.Minute, func() bool {
			return w.Office("brno").Status().State == serving && w.Office("brno").Status().StateHash == w.Office("plzen").Status().StateHash
		})
		w.userAt(t, "brno")
		w.Until("brno has its certificate", time.Minute, func() bool {
			return w.Office("brno").condition("tls.certificate") == "" && w.submits("brno", "brno", testPassword) == ""
		})
		if got := w.authority(t, "brno"); !got.Equal(ca) {
			t.Errorf("brno's certificate is from %s", got.Subject)
		}
		// The administrator's home is down too. A candidate checks the password, and a plain member names the offices that can.
		at := func(office string) apitypes.JoinRequest {
			return apitypes.JoinRequest{Target: w.joinAddress(office), Admin: "admin@" + Domain, Password: testPassword,
				Code: w.Office(office).Status().Code, BranchOnly: true}
		}
		cheb := w.Office("cheb")
		w.join(t, "cheb", at("brno"))
		w.Until("brno says who checks passwords", time.Minute, func() bool {
			said := strings.Join(cheb.Status().JoinProgress, "\n")
			return strings.Contains(said, "does not accept join requests") && strings.Contains(said, "plzen."+Domain)
		})
		w.join(t, "cheb", at("praha"))
		w.Until("cheb serves", time.Minute, func() bool { return cheb.Status().State == serving && w.Equal() })
		w.everybody(t, []string{"cheb"}, []string{"brno", "plzen"})
		if said := w.submits("cheb", "hq", testPassword); !strings.Contains(said, "454") {
			t.Errorf("cheb, a plain member, judges itself: %q", said)
		}
	})
}

func TestSecretsReturnWithCandidatesAfterPlainMemberPromotion(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		praha := w.Office("praha")
		w.Kill("hq", "plzen")
		w.Until("no master", time.Minute, func() bool { return praha.Status().Master == "" })
		r := w.promote(t, "praha")
		if all := strings.Join(r.PossibleLosses, "\n"); !strings.Contains(all, "only for its own users (1 of 4)") {
			t.Errorf("it does not say what it cannot do:\n%s", all)
		}
		w.everybody(t, []string{"praha"}, []string{"praha"})
		if said := w.submits("praha", "plzen", testPassword); !strings.Contains(said, "454") {
			t.Errorf("somebody whose office is away: %q", said)
		}
		if err := w.addUser("praha", "eva", "praha"); err != nil {
			t.Fatal(err)
		}
		w.everybody(t, []string{"praha"}, []string{"eva"})
		w.Start("plzen", "hq")
		// They have their own master, and follow a plain member only if an administrator confirms.
		for _, o := range []string{"hq", "plzen"} {
			w.Until(o+" says that praha claims to lead", time.Minute, func() bool { return w.Office(o).condition("mesh.promoted") != "" })
			if m := w.Office(o).Status().Master; m == "praha" {
				t.Errorf("%s follows a plain member", o)
			}
		}
		for _, o := range []string{"hq", "plzen"} {
			if err := api.Follow.Do(Ctx(), w.Office(o).API(), "praha"); err != nil {
				t.Fatal(err)
			}
		}
		w.works("after their return")
		w.everybody(t, w.Names(), []string{"hq", "plzen", "praha", "eva"})
		// Now praha holds them itself.
		w.Cut("praha").FromAll()
		time.Sleep(11 * time.Minute)
		w.everybody(t, []string{"praha"}, []string{"hq", "plzen", "praha", "eva"})
		w.HealAll()
		w.Until("all copies are equal", time.Minute, w.Equal)
	})
}

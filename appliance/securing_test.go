package appliance

import (
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/webapp/browsertest"
)

func TestEveryPartSaysWhatSecuringRemoves(t *testing.T) {
	cfg, _ := config.Parse(`host = "hq.company.test"`)
	cfg.DataDir = t.TempDir()
	n, err := New(cfg, environment.System("", slog.New(slog.DiscardHandler)), "test")
	if err != nil {
		t.Fatal(err)
	}

	for _, p := range n.Parts() {
		mayStore := p.MailboxRows != nil || p.References != nil || p.PublicHandlers != nil
		switch {
		case p.Securing == nil && mayStore:
			t.Errorf("the part %q needs Securing: list what an intruder could leave in it, or use part.NothingToSecure", p.Name)
		case p.Securing != nil && (p.Securing.List == nil) == (p.Securing.Exemption == ""):
			t.Errorf("the part %q needs either a List or an Exemption", p.Name)
		}
	}
}

// securingDecisions says, for each attribute and mailbox row without a Review, why the review of a hijacked account needs none.
var securingDecisions = map[string]string{
	"securing removes it": `set list/set list-labels/set senders/set away/set reply/set signature/set signatures/ outbox/
		shared.folders shared.on-behalf signin.apps signin.factors password.link push.device. list.phone list.mobile`,
	"it only arranges the user's own view":     `webmail/labels webmail/conversations webmail/marks/ mail/ push.choice`,
	"it is mail, or records an import of mail": `webmail/drafts/ recall/ resend/ migration/ oldserver/ file-import/`,
	"only administrators or a directory change it": `outgoing-limit directory.entry directory.dn directory.dn.before directory.login
		directory.off directory.former mailinglist mailinglist/ mailinglist.policy mailinglist.subscription mailinglist.prefix
		list.unsubscribe-footer secured secured/ administrator delete.on room.type room.capacity room.horizon room.group calendar.hidden
		calendar.titles list.title list.place deleted.owned left left.mail leave.on leave.chosen leave.answer shared shared.members
		shared.readers retention oldserver.login oldserver.import password.stolen password.reset`,
	"it is the program's own record": `references/ collected/ collected/old/ collected/digests/ collected/notes/ collected/repeats/ pop3/
		reports/ removed/ handover/ retention/ nearly-full offboarding/set block-notice/set confirmed/set told/ sent/ empty-start
		activesync/sync/ push/sent/ takeover/ signins/last-used factors/usage failover.from`,
}

func TestEverythingStoredForAUserHasADecisionOnSecuring(t *testing.T) {
	var undecided, decided []string
	for _, names := range securingDecisions {
		decided = append(decided, strings.Fields(names)...)
	}
	for _, d := range Declared {
		if (d.Kind == setting.KindAttribute || d.Kind == setting.KindMailboxRow) && d.Review == "" {
			undecided = append(undecided, d.Name)
		}
	}

	for _, name := range undecided {
		if !slices.Contains(decided, name) {
			t.Errorf("if a user can change %q, remove it in part.Securing or give it a Review; otherwise add it to securingDecisions", name)
		}
	}
	for _, name := range decided {
		if !slices.Contains(undecided, name) {
			t.Errorf("securingDecisions need not list %q", name)
		}
	}
}

func TestReviewListsWhatSecuringLeavesInPlace(t *testing.T) {
	c := newHijackedConsole(t)
	c.check(api.ChangeMailRules.Do(c.ctx, c.node, apitypes.MailRulesChange{Address: hijacked, CalendarOnly: new(true)}))

	review, err := api.SecureAccount.Call(c.ctx, c.node, hijacked)
	if err != nil || len(review.Active) != 1 || review.Active[0].Text != "Invitations from colleagues appear only in the calendar." {
		t.Errorf("the secured account has %+v, %v", review.Active, err)
	}
}

const hijacked = "anna@company.test"

func newHijackedConsole(t *testing.T) *consoleTest {
	c := newConsoleTest(t)
	c.check(api.ChangeUser.Do(c.ctx, c.node, apitypes.UserChange{Address: hijacked, Password: new("three stolen words")}))
	c.check(api.ChangeMailRules.Do(c.ctx, c.node,
		apitypes.MailRulesChange{Address: hijacked, ForwardTo: new("intruder@example.net"), Signature: new("<b>Anna</b>")}))
	return c
}

func TestPasswordResetNamesWhatIsStillActive(t *testing.T) {
	const forwarding = "All mail is forwarded to intruder@example.net."
	c := newHijackedConsole(t)

	question, err := api.ChangeUser.FetchConfirmation(c.ctx, c.node, apitypes.UserChange{Address: hijacked, Password: new("some other words")})
	if lines := strings.Join(question.Lines, " "); err != nil || !strings.Contains(lines, forwarding) || strings.Contains(lines, "signature") {
		t.Errorf("the confirmation has %q, %v", lines, err)
	}
	page := c.post("/act/user-set", url.Values{"address": {hijacked}, "do": {"password"}}, http.StatusOK)
	if !strings.Contains(page, forwarding) || !strings.Contains(page, "/act/secure-account") {
		t.Errorf("the result is %s", page)
	}

	page = c.post("/act/secure-account", url.Values{"address": {hijacked}}, http.StatusOK)
	if !strings.Contains(page, "Restore selected settings") || !strings.Contains(page, "&lt;b&gt;Anna") {
		t.Errorf("the review is %s", page)
	}
}

func TestReviewListsAppPasswordsUntilTheyAreRemoved(t *testing.T) {
	const valid = "The app password “Intruder” is valid."
	c := newHijackedConsole(t)
	c.check(api.CreateAppPassword.Do(c.ctx, c.node, apitypes.AppPasswordRequest{Address: hijacked, Name: "Intruder"}))

	review, err := api.ReviewAccount.Call(c.ctx, c.node, hijacked)
	if err != nil || review.Active[0].Text != valid {
		t.Errorf("the review has %+v, %v", review.Active, err)
	}
	question, err := api.ChangeUser.FetchConfirmation(c.ctx, c.node, apitypes.UserChange{Address: hijacked, Password: new("some other words")})
	if lines := strings.Join(question.Lines, " "); err != nil || strings.Contains(lines, valid) {
		t.Errorf("a reset revokes it, but its confirmation has %q, %v", lines, err)
	}
	review, err = api.SecureAccount.Call(c.ctx, c.node, hijacked)
	if err != nil || len(review.Active) > 0 {
		t.Errorf("the secured account has %+v, %v", review.Active, err)
	}
}

func TestSecuringRefusesBadRequests(t *testing.T) {
	c := newHijackedConsole(t)
	elsewhere := apitypes.WithActor(t.Context(), apitypes.Actor{Name: "petr", Role: apitypes.OfficeAdmin, Office: 12345})
	all := apitypes.AccountSelection{Address: hijacked, All: true}
	unknown := apitypes.AccountSelection{Address: hijacked, IDs: []string{"../done"}}
	expect := func(code string, err error) {
		t.Helper()
		if e, ok := err.(*apitypes.Error); !ok || e.Code != code {
			t.Errorf("got %v, want %s", err, code)
		}
	}

	expect("user.shared", api.SecureAccount.Do(c.ctx, c.node, salesAddress))
	expect("user.unknown", api.SecureAccount.Do(c.ctx, c.node, "nobody@company.test"))
	expect("secure.closed", api.RestoreAccountItems.Do(c.ctx, c.node, unknown))
	expect("secure.closed", api.CloseAccountReview.Do(c.ctx, c.node, hijacked))
	expect("denied.office", api.SecureAccount.Do(elsewhere, c.node, hijacked))

	review, err := api.SecureAccount.Call(c.ctx, c.node, hijacked)
	c.check(err)
	forwarding := apitypes.AccountSelection{Address: hijacked, IDs: []string{review.Removed[0].ID}}
	expect("secure.item", api.RestoreAccountItems.Do(c.ctx, c.node, unknown))
	expect("secure.none", api.RestoreAccountItems.Do(c.ctx, c.node, all))
	expect("secure.mail", api.DeleteAccountMail.Do(c.ctx, c.node, unknown))
	if len(review.Mail) > 0 {
		t.Errorf("the notice about the forwarding was forwarded: %+v", review.Mail)
	}
	expect("denied.office", api.ReviewAccount.Do(elsewhere, c.node, hijacked))
	expect("denied.office", api.RestoreAccountItems.Do(elsewhere, c.node, forwarding))
	expect("denied.office", api.ReleaseAccountMail.Do(elsewhere, c.node, all))
	expect("denied.office", api.DeleteAccountMail.Do(elsewhere, c.node, all))
	expect("denied.office", api.CloseAccountReview.Do(elsewhere, c.node, hijacked))

	c.check(api.ChangeMailRules.Do(c.ctx, c.node, apitypes.MailRulesChange{Address: hijacked, ForwardTo: new("hugo@company.test")}))
	expect("secure.replaced", api.RestoreAccountItems.Do(c.ctx, c.node, forwarding))
}

func TestPartSecureAnAccountInTheConsole(t *testing.T) {
	c := newHijackedConsole(t)
	b := browsertest.Start(t)
	b.Open(c.server.URL + "/login?next=" + url.QueryEscape("/search?q=hacked"))
	b.Fill("[name=name]", "admin")
	b.Fill("[name=password]", "correct horse\n")
	b.Click("main a[href^='/people/secure']")
	b.Fill("main [name=address]", hijacked)
	b.ClickText("button", "Review account")
	b.WaitText("#account", "intruder@example.net")

	b.ClickText("button", "Secure account…")
	b.Click("[name=confirm]")
	b.WaitText("#removed", "intruder@example.net")
	b.WaitText("#account", "cannot sign in")
	b.Click("#removed label:nth-of-type(2) input")
	b.ClickText("button", "Restore selected settings")
	b.WaitText("#account", "default signature")
	if dir := os.Getenv("PICTURES"); dir != "" {
		b.Screenshot(filepath.Join(dir, "secure.png"))
	}

	b.ClickText("button", "Enable sign-in with a new password")
	b.WaitText("main", "has a new password")
	b.Open(c.server.URL + "/people/secure")
	b.WaitText("#secured", "can sign in again")
	if dir := os.Getenv("PICTURES"); dir != "" {
		b.Screenshot(filepath.Join(dir, "open-reviews.png"))
	}
	b.Click("#secured a")
	b.ClickText("button", "Close review…")
	b.Click("[name=confirm]")
	b.WaitText(".said", "The review was closed.")
}

package ui

import (
	"context"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/references/binding"
	"posthouse/appliance/webapp/browsertest"
	"posthouse/mesh"
)

// userPageRoutes serves the operations of the user and device pages.
func (f *fakeOps) userPageRoutes() []api.Route {
	record := func(words ...any) error { f.did = append(f.did, strings.TrimSpace(fmt.Sprintln(words...))); return nil }
	return append(signInRoutes(), auditRoute(),
		api.UserDetails.Handle(func(ctx context.Context, address string) (apitypes.UserDetails, error) {
			users, _ := f.Users(ctx)
			if i := slices.IndexFunc(users, func(u apitypes.User) bool { return u.Address == address }); i >= 0 {
				return apitypes.UserDetails{User: users[i], JoinableGroups: []string{"sales@x", evil}}, nil
			}
			return apitypes.UserDetails{}, apitypes.Errorf(apitypes.NotFound, "user.unknown", "User %s does not exist.", address)
		}),
		api.References.Handle(func(context.Context, apitypes.ReferenceQuery) (apitypes.ReferenceList, error) {
			return f.references, nil
		}),
		api.RemoveReference.HandleWithConfirmation(func(context.Context, apitypes.ReferenceKey) (apitypes.Confirmation, error) {
			return apitypes.Confirmation{Text: "This entry will be removed.", ActionLabel: "Remove"}, nil
		}, api.NoResult(func(_ context.Context, k apitypes.ReferenceKey) error {
			return record("remove", k.Kind, k.Holder, k.ID)
		})),
		api.TransferReference.Handle(api.NoResult(func(_ context.Context, t apitypes.ReferenceTransfer) error {
			return record("transfer", t.Kind, t.Holder, t.ID, t.To)
		})),
		api.HandOver.Handle(func(_ context.Context, h apitypes.Handover) (apitypes.ReferenceList, error) {
			if h.To == "nobody" {
				return apitypes.ReferenceList{}, apitypes.Errorf(apitypes.NotFound, "user.unknown", "User %s does not exist.", h.To)
			}
			return apitypes.ReferenceList{References: make([]apitypes.Reference, 1), Unreachable: []string{"praha"}}, record(h.From, "to", h.To)
		}),
		api.ChangeMailRules.Handle(func(_ context.Context, c apitypes.MailRulesChange) (apitypes.MailRules, error) {
			f.rulesChange = c
			return apitypes.MailRules{}, nil
		}),
		api.Devices.Handle(func(context.Context) ([]apitypes.Device, error) { return f.devices, nil }),
		api.DeviceTLSFailures.Handle(func(context.Context, apitypes.DeviceRef) (apitypes.TLSFailures, error) { return f.tlsFailures, nil }),
		api.PutDevice.Handle(func(_ context.Context, d apitypes.Device) (apitypes.Device, error) {
			f.putDevice = d
			return d, record("put", d.Name, d.Network, d.Sender)
		}),
	)
}

// oneOfEverything returns a reference of each kind that user holds, and one of each kind that points at user.
func oneOfEverything(user, other string) (refs []apitypes.Reference) {
	for _, kind := range []apitypes.ReferenceKind{apitypes.RefForwarding, apitypes.RefSuccessor, apitypes.RefPlannedSuccessor,
		apitypes.RefRuleForward, apitypes.RefRuleCondition, apitypes.RefAutoReply, apitypes.RefSendAs, apitypes.RefAlias,
		apitypes.RefGroupMember, apitypes.RefGroupOwner, apitypes.RefSharedMailbox, apitypes.RefFolderShare, apitypes.RefCalendarShare,
		apitypes.RefCalendarLink, apitypes.RefMeeting, apitypes.RefAssignment, apitypes.RefPushDevice, apitypes.RefSendingDevice,
		apitypes.RefRoomGroup, apitypes.RefCatchAll, apitypes.RefPostmaster, apitypes.RefSendOnBehalf, "future-kind"} {
		for id, ends := range [][2]string{{user, other}, {other, user}} {
			key := apitypes.ReferenceKey{Kind: kind, Holder: ends[0], ID: fmt.Sprint(kind, "-", id)}
			refs = append(refs, apitypes.Reference{ReferenceKey: key, Target: ends[1], Label: other, IsSolelyResponsible: true,
				CanRemove: true, CanTransfer: true})
		}
	}
	return refs
}

// checkPage loads a page and checks that it contains each text, or lacks it if the text starts with "!".
func checkPage(t *testing.T, s *Server, path string, texts ...string) {
	t.Helper()
	h := s.PublicHandler()
	body, _ := io.ReadAll(browser(h, "GET", path, "", login(t, h)).Body)
	checkTexts(t, string(body), texts...)
}

func checkTexts(t *testing.T, page string, texts ...string) {
	t.Helper()
	page = html.UnescapeString(page)
	for _, text := range texts {
		if text, isAbsent := strings.CutPrefix(text, "!"); strings.Contains(page, text) == isAbsent {
			t.Errorf("the page contains %q: %v, want %v", text, isAbsent, !isAbsent)
		}
	}
}

const karelsPage = "/people/edit?address=karel@x"

func TestUserPageShowsEveryReference(t *testing.T) {
	s, ops := newServer(t)
	ops.leaver = &apitypes.User{Address: "karel@x"}
	ops.references = apitypes.ReferenceList{References: oneOfEverything("karel@x", "eva@x"), Unreachable: []string{"praha"}}
	want := []string{"praha did not respond", "<option>sales@x</option>", "!external address", "!address deleted"}
	for _, r := range ops.references.References {
		want = append(want, `name="id" value="`+r.ID+`"`)
	}
	checkPage(t, s, karelsPage, want...)
}

func TestUserPageWarnsOfExternalForwarding(t *testing.T) {
	s, ops := newServer(t)
	ops.leaver = &apitypes.User{Address: "karel@x"}
	for _, tc := range []struct {
		kind             apitypes.ReferenceKind
		paused, disabled bool
		want             []string
	}{
		{kind: apitypes.RefForwarding, want: []string{"All mail is forwarded to the external address k@example.org.", "Stop forwarding"}},
		{kind: apitypes.RefRuleForward, want: []string{"Rule 2 forwards mail to the external address k@example.org.", "Stop forwarding"}},
		{kind: apitypes.RefRuleForward, paused: true, want: []string{"!external address", "Paused"}},
		{kind: apitypes.RefForwarding, disabled: true, want: []string{"!external address", "Disabled: address deleted"}},
	} {
		ops.references.References = []apitypes.Reference{{ReferenceKey: apitypes.ReferenceKey{Kind: tc.kind, Holder: "karel@x"},
			Target: "k@example.org", Label: "2", External: true, Paused: tc.paused, Disabled: tc.disabled, CanRemove: true}}
		checkPage(t, s, karelsPage, tc.want...)
	}
}

func TestUserPageOffersOnlyActionsThatApply(t *testing.T) {
	s, ops := newServer(t)
	for _, tc := range []struct {
		user apitypes.User
		want []string
	}{
		{apitypes.User{Disabled: true}, []string{"Enable sign-in", "Reset password", "!/act/user-return"}},
		{apitypes.User{Disabled: true, OffboardedAt: time.Now()}, []string{"!Enable sign-in", "Undo offboarding"}},
		{apitypes.User{Shared: true, Disabled: true}, []string{"!Enable sign-in", `!name="password"`, "!/act/letters-renew"}},
		{apitypes.User{Directory: "ad"}, []string{`!name="password"`, `!name="phone"`, "managed in the directory ad"}},
	} {
		tc.user.Address = "karel@x"
		ops.leaver = &tc.user
		checkPage(t, s, karelsPage, tc.want...)
	}
}

func TestUserPageFormsChangeOnlyTheirOwnSettings(t *testing.T) {
	s, ops := newServer(t)
	h := s.PublicHandler()
	cookie := login(t, h)
	ops.leaver = &apitypes.User{Address: "karel@x", SendAs: []string{"a@x"}}
	for _, tc := range []struct {
		action, form, want string
		got                any
	}{
		{"forwarding-set", "forward_to=eva@x&keep_copy=yes", `"forward_to":"eva@x","keep_copy":true`, &ops.rulesChange},
		{"forwarding-set", "forward_to=&keep_copy=yes", `"forward_to":"","keep_copy":false`, &ops.rulesChange},
		{"auto-reply-set", "reply=Away&internal_reply=&from=&until=2199-01-01",
			`"vacation":"Away","until":"2199-01-01","vacation_colleagues":"","vacation_to":""`, &ops.rulesChange},
		{"auto-reply-set", "reply=&internal_reply=Away&until=2001-01-01", `"vacation":""`, &ops.rulesChange},
		{"auto-reply-set", "internal_reply=Ill&audience=colleagues",
			`"vacation":"","vacation_colleagues":"Ill","vacation_to":"colleagues"`, &ops.rulesChange},
		{"auto-reply-set", "reply=Away&audience=colleagues&audience=contacts&audience=others",
			`"vacation":"Away","vacation_colleagues":"","vacation_to":""`, &ops.rulesChange},
		{"auto-reply-set", "reply=Away&audience=colleagues&end=yes", `"vacation":""`, &ops.rulesChange},
		{"user-set", "do=add-send-as&send_as=b@x", `"add_send_as":["b@x"]`, &ops.userChange},
		{"user-set", "largest=&job_title=Buyer&phone=", `"hidden":false,"titles":false,"quota":0,"title":"Buyer","phone":""`, &ops.userChange},
	} {
		browser(h, "POST", "/act/"+tc.action, "address=karel@x&"+tc.form, cookie)
		if got, _ := json.Marshal(tc.got); string(got) != `{"address":"karel@x",`+tc.want+"}" {
			t.Errorf("%s: got %s, want %s", tc.form, got, tc.want)
		}
	}
}

func TestConfirmationOffersHandover(t *testing.T) {
	s, ops := newServer(t)
	cookie := login(t, s.PublicHandler())
	for _, tc := range []struct {
		action, form, did string
		want              []string
	}{
		{"user-delete", "name=eva@x", "", []string{"!Who takes over?"}},
		{"user-delete", "name=sole@x", "", []string{"Who takes over?"}},
		{"user-delete", "name=sole@x&confirm=yes&hand_over_to=", "-sole@x", []string{"!transferred"}},
		{"user-delete", "name=sole@x&confirm=yes&hand_over_to=nobody", "",
			[]string{"User nobody does not exist.", `data-people="one" value="nobody"`, `!type="hidden" name="hand_over_to"`}},
		{"user-delete", "name=sole@x&confirm=yes&hand_over_to=anna@x", "sole@x to anna@x, -sole@x",
			[]string{"The responsibilities of sole@x were transferred to anna@x.", "Responsibilities at the office praha could not be checked."}},
		{"people-chosen", "do=delete&who=eva@x&who=sole@x", "", []string{"Delete 2 users?", "Who takes over?"}},
		{"people-chosen", "do=delete&who=eva@x&who=sole@x&confirm=yes&hand_over_to=nobody", "", []string{"Delete 2 users?", "does not exist"}},
		{"people-chosen", "do=delete&who=eva@x&who=sole@x&confirm=yes&hand_over_to=anna@x", "sole@x to anna@x, -eva@x, -sole@x", nil},
	} {
		ops.did = nil
		form, _ := url.ParseQuery(tc.form)
		checkTexts(t, asSomebody(t, s, cookie, "/act/"+tc.action, form), tc.want...)
		if did := strings.Join(slices.Compact(ops.did), ", "); did != tc.did {
			t.Errorf("%s: did %q, want %q", tc.form, did, tc.did)
		}
	}
}

func TestDevicesPage(t *testing.T) {
	s, ops := newServer(t)
	cookie := login(t, s.PublicHandler())
	ops.devices = []apitypes.Device{{Name: "copier", Network: "10.1.0.0/24", Sender: binding.Placeholder("eva@x", mesh.ID{1})}}
	checkPage(t, s, devicesPath, "sends as eva@", "Disabled: address deleted", "!deleted.invalid")
	form := url.Values{"name": {"Copier"}, "from": {"10.2.0.1"}, "as": {"scan@x"}}
	checkTexts(t, asSomebody(t, s, cookie, "/act/device-add", form), "Device copier already exists.")
	asSomebody(t, s, cookie, "/act/device-set", form)
	if want := []string{"put Copier 10.2.0.1 scan@x"}; !slices.Equal(ops.did, want) {
		t.Errorf("did %q, want %q", ops.did, want)
	}
}

func TestPartUserPageWorksOnAPhone(t *testing.T) {
	s, ops := newServer(t)
	ops.status = &apitypes.Status{Node: "hq", Members: []apitypes.Member{{Name: "hq"}, {Name: "praha"}}}
	ops.leaver, ops.rules = &apitypes.User{Address: "karel@x"}, &apitypes.MailRules{}
	ops.references.References = oneOfEverything("karel@x", "a.colleague.with.a.very.long.address@a-long-company-name.example")
	b, node := signedInBrowser(t, s)
	b.Phone()
	b.Open(node.URL + karelsPage)
	b.Click("#routing .edit > summary")
	problems := browsertest.Eval[string](b, `[...document.querySelectorAll("main :is(a, button, summary)")]
		.filter((e) => e.checkVisibility() && Math.min(e.offsetWidth, e.offsetHeight) < 44).map((e) => "too small: " + e.textContent)
		.concat(document.documentElement.scrollWidth > 390 ? ["the page scrolls sideways"] : []).join("\n")`)
	if problems != "" {
		t.Error(problems)
	}
	const meeting = `.entry:has([value="meeting-0"]) `
	b.Click(meeting + "summary")
	b.Fill(meeting+"[name=to]", "anna@x")
	b.Click(meeting + ".main")
	b.WaitText(".said", "The entry was transferred.")
	if want := []string{"transfer meeting karel@x meeting-0 anna@x"}; !slices.Equal(ops.did, want) {
		t.Errorf("did %q, want %q", ops.did, want)
	}
}

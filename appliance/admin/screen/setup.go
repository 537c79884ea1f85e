package screen

import (
	"context"
	"strings"
	"time"

	"posthouse/appliance/admin/screen/form"
	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/mesh"
)

const setupSteps = 5

// joinAnswers are kept while the user goes back and forth in the setup.
type joinAnswers struct {
	master, name, token string
	usesToken, encrypts bool
}

func (s *screen) setUpLanguage() {
	s.step = 1
	s.showLanguage(nil, s.setUpPassword)
}

func (s *screen) setUpPassword() {
	s.step = 2
	s.showNewPassword(s.setUpLanguage, s.setUpNetwork)
}

func (s *screen) setUpNetwork() {
	s.step = 3
	s.showNetwork(s.setUpPassword, s.setUpCompany)
}

func (s *screen) setUpCompany() {
	s.step = 4
	s.show(func() form.Page {
		return s.dialog(s.T("Company"), []form.Row{
			{Text: s.T("Does another office of your company already run Posthouse?")}, {},
			{Text: s.T("Yes: join the company"), OnPress: func() { s.startNode(s.suggestMaster) }},
			{Text: s.T("No: set up a new company"), OnPress: func() { s.startNode(s.showSetupAddress) }},
		}, s.setUpNetwork)
	})
	s.onTick = s.leaveIfMember
}

// leaveIfMember ends the setup, which may also have been finished in a browser or on the other console.
func (s *screen) leaveIfMember() {
	if s.facts.isIn(mesh.Serving) {
		s.showHome()
	}
}

// startNode calls next once the node is running and is not trying to join.
func (s *screen) startNode(next func()) {
	s.work(s.T("Starting Posthouse"), func(ctx context.Context) error {
		if f := readFacts(ctx, s.machine); f.isIn(mesh.Fresh) || f.isIn(mesh.Serving) {
			return nil
		}
		if err := s.machine.ResetSetup(ctx); err != nil {
			return err
		}
		for !readFacts(ctx, s.machine).isStarted() {
			if ctx.Err() != nil {
				return api.ErrNoResponse
			}
			time.Sleep(time.Second)
		}
		return nil
	}, next)
}

func (s *screen) showSetupAddress() {
	s.step = 5
	s.show(func() form.Page {
		rows := []form.Row{pending(s.T("Starting Posthouse"))}
		if status := s.facts.status; status.SetupURL != "" {
			rows = []form.Row{
				{Text: s.T("Open this address in a browser on another computer, and enter the code.")}, {},
				{Label: s.T("Address"), Text: s.facts.setupURL()},
				{Label: s.T("Setup code"), Text: status.SetupCode}, {},
				{Text: s.T("The browser warns about the certificate, because a new server signs its own. Continue to the page.")}, {},
				pending(s.T("This screen continues by itself.")),
			}
		}
		return s.dialog(s.T("New company"), rows, s.setUpCompany)
	})
	s.onTick = s.leaveIfMember
}

func (s *screen) suggestMaster() {
	var suggestion apitypes.JoinSuggestion
	s.work(s.T("Starting Posthouse"), func(ctx context.Context) error {
		suggestion, _ = api.SuggestJoin.Call(ctx, s.machine.Node()) // without one, the field stays empty
		return nil
	}, func() {
		if s.join.master == "" {
			s.join.master = suggestion.Target
		}
		s.showJoin()
	})
}

func (s *screen) showJoin() {
	s.step = 5
	s.show(func() form.Page {
		rows := []form.Row{
			{Text: s.T("Enter the two names that your company's administrator has given you.")}, {},
			{Label: s.T("Head office's server"), Input: &s.join.master, Text: s.T("for example, %s", "hq.company.com")},
			{Label: s.T("This office's name"), Input: &s.join.name, Text: s.T("for example, %s", "plzen")},
		}
		encrypt := button(s.T("Encrypt"), func() { s.join.encrypts = !s.join.encrypts })
		if s.join.encrypts {
			encrypt.Label = s.T("Do not encrypt")
			rows[0].Text = s.T("After a restart without a reachable master, or at a new public address, " +
				"somebody must unlock an encrypted office.")
		}
		token := button(s.T("Enter a token"), func() { s.join.usesToken = true })
		buttons := []form.Button{token, encrypt, button(s.T("Continue"), s.startJoin)}
		if s.join.usesToken {
			rows = append(rows, form.Row{Label: s.T("Token"), Input: &s.join.token, Text: "PH1-..."})
			buttons = buttons[1:]
		}
		return s.dialog(s.T("Join the company"), rows, s.setUpCompany, buttons...)
	})
	s.onTick = s.leaveIfMember
}

// request accepts a pasted join command in either field, and a host name as the office's name.
func (a joinAnswers) request() apitypes.JoinRequest {
	var r apitypes.JoinRequest
	r.Target, r.At = join.ParseCommand(a.master)
	if token, at := join.ParseCommand(a.token); token != "" {
		if at == "" && !join.IsToken(r.Target) {
			at = r.Target
		}
		r.Target = token
		r.At = at
	}
	if a.encrypts || join.HasEncryptFlag(a.master+" "+a.token) {
		r.Encrypt = new(true)
	}
	r.Host = strings.TrimSpace(a.name)
	r.Name, _, _ = strings.Cut(r.Host, ".")
	return r
}

func (s *screen) startJoin() {
	request := s.join.request()
	if request.Target == "" || request.Name == "" {
		empty := &s.join.name
		if request.Target == "" {
			empty = &s.join.master
		}
		s.showError(refuseField(empty, s.T("Enter both names.")))
		return
	}
	if strings.TrimSpace(s.join.token) != "" && !join.IsToken(request.Target) {
		s.showError(refuseField(&s.join.token, s.T("Enter a token that starts with “PH1-”.")))
		return
	}
	var checks []form.Row
	s.work(s.T("Connecting to the head office"), func(ctx context.Context) error {
		if !join.IsToken(request.Target) {
			endpoint, err := api.ProbeJoinAddress.Call(ctx, s.machine.Node(), request.Target)
			if err != nil {
				return err
			}
			checks = []form.Row{passed(s.T("Found %s at %s.", request.Target, endpoint.Address))}
		}
		return api.Join.Do(ctx, s.machine.Node(), request)
	}, func() { s.showJoinProgress(checks) })
}

func (s *screen) showJoinProgress(checks []form.Row) {
	again := func() { s.showJoinProgress(checks) }
	s.show(func() form.Page {
		p := s.dialog(s.T("Joining"), append(checks, s.joinRows()...), func() { s.startNode(s.showJoin) })
		if answer := s.facts.status.JoinAnswer; answer != nil && answer.IsClockWrong {
			p.Buttons = append(p.Buttons, button(s.T("Set the time"), func() { s.showTime(again) }))
		}
		return p
	})
	s.onTick = s.leaveIfMember
}

// joinRows describes the latest attempt to join.
func (s *screen) joinRows() (rows []form.Row) {
	status := s.facts.status
	answer := status.JoinAnswer
	switch {
	case answer == nil:
	case answer.IsClockWrong:
		offset := time.Duration(answer.ClockOffsetSeconds) * time.Second
		rows = append(rows, problem(s.T("This machine's clock differs from the head office's by %d minutes.", offset.Abs()/time.Minute)))
	default:
		rows = append(rows, passed(s.T("The clock agrees with the head office's.")))
	}
	for _, c := range status.Conditions {
		switch {
		case c.Subject != "join":
		case c.Name == "join.pending" && answer != nil && answer.IsAnnounced:
			return append(rows, s.codeRows(answer.Code)...)
		case c.Name == "join.pending" && answer != nil:
			return append(rows, pending(s.T("Waiting for approval. The code is %s.", answer.Code)), form.Row{},
				form.Row{Text: s.T("The company does not expect an office named %s from this address. "+
					"If the name is misspelled, correct it. Otherwise, ask your administrator to approve the request with this code "+
					"on the Overview page.", status.Node)},
				form.Row{Text: s.T("This screen continues by itself.")})
		default:
			return append(rows, problem(s.advise(c.Name, c.TextPhrase(), c.NextPhrase())))
		}
	}
	return append(rows, pending(s.T("Connecting to the head office")))
}

// advise translates an error or an alert of the node. It replaces the advice that would need a shell.
func (s *screen) advise(code string, text, next *phrase.Message) string {
	advice := s.Render(next)
	if code == "join.unreachable" {
		advice = s.T("Check the name, the gateway and the Internet line, and that no firewall blocks UDP port 44337.")
	}
	return strings.TrimSpace(s.Render(text) + " " + advice)
}

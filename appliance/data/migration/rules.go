package migration

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/charset"
	"posthouse/appliance/mailflow/officemail"
	"posthouse/appliance/users/accounts"
	"posthouse/mailstore"
	"posthouse/mailstore/imapfetch"
	"posthouse/mailstore/rules"
	"posthouse/mailstore/rules/sieve"
	"posthouse/mesh/domain"
	"posthouse/transport/plainmail"
)

// UseMailRules names the store for imported rules, and the company's ban on forwarding. Call it before Importer.Part.
func (o *Importer) UseMailRules(store func() *rules.Store, isBlocked func(address string) bool) {
	o.runner.rules, o.runner.isForwardingBlocked = store, isBlocked
}

// storedRules is the row about a user's Sieve script.
type storedRules struct {
	apitypes.ImportedRules
	Login string `json:"login,omitempty"` // the account that ManageSieve has read; "" if the script came from a file
	// Script is the last conversion. What differs from it in the mailbox is the user's work.
	Script sieve.Result `json:"script"`
}

func (d *dependencies) readRules(u *domain.User) (s storedRules, err error) {
	b, err := d.Store.Rows().Get(reportRows(u.Mailbox) + "rules")
	if err != nil || json.Unmarshal(b, &s) != nil {
		return storedRules{}, err
	}
	return s, nil
}

func (r *runner) readScripts(ctx context.Context, j *job, src imapfetch.Source) (scripts map[string][]byte, _ error) {
	if src.Connect == nil {
		return r.d.fetcher().ReadScripts(ctx, src)
	}

	c, err := r.dialRelay(ctx, j, relayRules)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(2 * handshakeTimeout)) // the candidate gives up on the old server earlier
	err = json.NewDecoder(io.LimitReader(c, 2*imapfetch.MaxScriptsBytes)).Decode(&scripts)
	return scripts, err
}

// importRules follows the mail of a run. A failure only shows in the checklist, because many servers have no ManageSieve.
func (r *runner) importRules(ctx context.Context, j *job, src imapfetch.Source, mail section) error {
	u, userErr := r.d.findUser(j.request.User)
	if userErr != nil || src.Token != nil {
		return userErr
	}
	stored, err := r.d.readRules(u)
	isOtherAccount := cmp.Or(r.d.server().From, src.URL) != src.URL || cmp.Or(stored.Login, src.Login) != src.Login
	if err != nil || isOtherAccount && !j.isNightly() { // such a run only adds mail
		return err
	}

	scripts, err := r.readScripts(ctx, j, src)
	if err == nil {
		_, err = r.applyScripts(ctx, u, src.Login, mail, apitypes.RuleImportRequest{Scripts: scripts})
	}
	if err != nil && stored.Login != "" {
		stored.IsRead = false
		return errors.Join(err, r.d.writeReport(ctx, u.Mailbox, "rules", stored))
	}
	return err
}

// importRuleFiles implements api.ImportRules at the user's home.
func (r *runner) importRuleFiles(ctx context.Context, q apitypes.RuleImportRequest) (none apitypes.ImportedRules, _ error) {
	u, err := r.localUser(q.User)
	if err != nil {
		return none, err
	}
	report, err := r.report(u)
	if err != nil {
		return none, err
	}
	return r.applyScripts(ctx, u, "", section{Folders: report.Folders, LeftOut: report.LeftOut}, q)
}

var (
	redirectAction  = regexp.MustCompile(`(?i)\bredirect\b[^";]*"([^"\s]{3,254})"`)
	folderWithSlash = regexp.MustCompile(`(?i)\bfileinto\b[^;]*/[^";]*"\s*;`)
)

// decodeScript converts a script to UTF-8. Lines in UTF-8 stay as they are, because two editors may have written the script.
func decodeScript(script []byte) (text []byte) {
	name, _ := charset.Detect(script, "")
	if charset.DetectUTF16(script) != "" {
		return []byte(charset.Decode(script, name).Text)
	}

	for line := range bytes.Lines(script) {
		if !utf8.Valid(line) {
			line = []byte(charset.Decode(line, name).Text)
		}
		text = append(text, line...)
	}
	return text
}

// applyScripts replaces what earlier imports have stored with the user's active script. mail has the names of the folders.
func (r *runner) applyScripts(ctx context.Context, u *domain.User, login string, mail section,
	q apitypes.RuleImportRequest) (none apitypes.ImportedRules, _ error) {
	box, boxErr := r.d.Store.Mail().Mailbox(u.Mailbox)
	before, err := r.d.readRules(u)
	if err := cmp.Or(boxErr, err); err != nil {
		return none, err
	}

	result := r.convert(u, box, mail, q.Scripts)
	after := storedRules{IsRead: true, Converted: result.Converted, Login: login, Script: result}
	for _, left := range result.Left {
		after.LeftOut = append(after.LeftOut, apitypes.ImportLeftOut{Kind: "rule", Title: left.Name, Reason: left.Reason, IsPermanent: true})
		for _, match := range redirectAction.FindAllStringSubmatch(left.Text, -1) {
			if left.Reason != sieve.ReasonDisabled {
				after.StoppedForwarding = append(after.StoppedForwarding, match[1])
			}
		}
	}
	if q.DryRun {
		return after.ImportedRules, nil
	}

	err = r.mergeSettings(ctx, u, box, before.Script, result)
	leftovers := slices.Concat(result.Left, result.Changed)
	reported := slices.Concat(before.Script.Left, before.Script.Changed)
	if err == nil && len(leftovers) > 0 && !slices.Equal(leftovers, reported) {
		err = r.notifyOfLeftovers(ctx, u, box, leftovers)
	}
	if err != nil {
		return none, err
	}
	return after.ImportedRules, r.d.writeReport(ctx, u.Mailbox, "rules", after)
}

// convert converts the active script. Forwarding that the company forbids is kept, since delivery blocks it, and listed as left.
func (r *runner) convert(u *domain.User, box *mailstore.Mailbox, mail section, scripts map[string][]byte) sieve.Result {
	known := map[string]string{}
	for _, x := range mail.LeftOut {
		if x.Kind == "folder" {
			known[x.Folder] = ""
		}
	}
	for _, f := range mail.Folders {
		if f.Name != "" { // otherwise the user has deleted it
			known[f.Source] = f.Name
		}
	}

	active := decodeScript(scripts[""])
	hasSlashes := folderWithSlash.Match(active)
	result, err := sieve.Convert(active, sieve.Options{
		Addresses: slices.Concat([]string{u.Address}, u.Aliases, r.d.Company.State().AliasesOf(u.ID)),
		Folder: func(name string) string {
			name = imapfetch.LocalName(box, known, name, hasSlashes)
			if f, err := box.Folder(name); err == nil && f.Use() == mailstore.Trash {
				return string(mailstore.Trash)
			}
			return name
		},
		Include: func(name string) ([]byte, error) {
			if text, exists := scripts[name]; exists {
				return decodeScript(text), nil
			}
			return nil, fs.ErrNotExist
		},
	})

	admin, _ := accounts.LinkedAdminID(u)
	for _, rule := range append(slices.Clone(result.Rules), rules.Rule{Then: rules.Action{Forward: result.ForwardTo}}) {
		if to := rule.Then.Forward; to != "" && !admin.IsZero() { // a lesser administrator can choose the old server
			err = errors.New("a script that forwards an administrator's mail is not imported")
		} else if to != "" && r.isForwardingBlocked(to) {
			result.Left = append(result.Left, sieve.Leftover{Text: `redirect "` + to + `";`, Reason: "The company forbids external forwarding."})
		}
	}
	if _, isSecured := accounts.SecuringOf(u); len(scripts[""]) > 0 && (isSecured || accounts.HasLeft(u)) {
		err = errors.New("the user has left, or the account is being secured")
	}
	if err != nil {
		return sieve.Result{Left: []sieve.Leftover{{Text: string(active), Reason: apitypes.FormatSentence(err.Error())}}}
	}
	return result
}

// mergeSettings applies the change from before to after, except to what the user has set or edited. Repeating it changes nothing.
func (r *runner) mergeSettings(ctx context.Context, u *domain.User, box *mailstore.Mailbox, before, after sieve.Result) error {
	list, err := r.rules().List(u.Mailbox)
	if err == nil && encode(before.Rules) != encode(after.Rules) {
		list = mergeRules(list, before.Rules, after.Rules)
		for _, rule := range list {
			if err == nil && rule.Then.Folder != "" && isIn(after.Rules)(rule) {
				_, err = box.EnsureFolder(ctx, rule.Then.Folder, "")
			}
		}
		err = cmp.Or(err, r.rules().SetList(ctx, u.Mailbox, list))
	}
	if err != nil {
		return fmt.Errorf("save the rules: %w", err)
	}

	err = r.rules().Update(ctx, u.Mailbox, func(now *rules.Rules) {
		isUntouched := now.ForwardTo == before.ForwardTo && now.KeepCopy == before.KeepCopy
		if isUntouched && (now.ForwardTo != after.ForwardTo || now.KeepCopy != after.KeepCopy) {
			now.SetForwarding(after.ForwardTo, after.KeepCopy, rules.ForUser)
		}
	})
	reply, replyErr := r.rules().AutoReply(u.Mailbox)
	if err != nil || replyErr != nil || reply != before.Reply || reply == after.Reply {
		return cmp.Or(err, replyErr)
	}
	return r.rules().SetAutoReply(ctx, u.Mailbox, after.Reply)
}

func isIn(list []rules.Rule) func(rules.Rule) bool {
	return func(r rules.Rule) bool {
		return slices.ContainsFunc(list, func(x rules.Rule) bool { return encode(x) == encode(r) })
	}
}

// mergeRules replaces the imported rules in a user's list, at the place of the first one or else at the end. A rule that the user
// has edited or deleted does not come back, even if its folder has been renamed since.
func mergeRules(list, before, after []rules.Rule) []rules.Rule {
	withdrawn := slices.DeleteFunc(slices.Clone(before), isIn(list))
	wanted := slices.DeleteFunc(slices.Clone(after), func(r rules.Rule) bool {
		for i := range withdrawn {
			withdrawn[i].Then.Folder = r.Then.Folder
		}
		return !isIn(list)(r) && isIn(withdrawn)(r)
	})

	isImported := isIn(slices.Concat(before, after))
	if first := slices.IndexFunc(list, isImported); first >= 0 {
		return slices.Insert(slices.DeleteFunc(slices.Clone(list), isImported), first, wanted...)
	}
	return slices.Concat(list, wanted)
}

// notifyOfLeftovers stores a message in the inbox. If it were delivered, the imported settings could forward or discard it.
func (r *runner) notifyOfLeftovers(ctx context.Context, u *domain.User, box *mailstore.Mailbox, leftovers []sieve.Leftover) error {
	l := r.d.Notify.Language(u.Mailbox)
	var text strings.Builder
	text.WriteString(l.T("These rules from the old server were not imported, or work differently here. You can create rules in Settings."))
	for _, left := range leftovers {
		fmt.Fprintf(&text, "\n\n%s\n%s\n\n%s", left.Name, l.Translate(left.Reason), left.Text)
	}

	message := plainmail.Message{
		From:    officemail.Postmaster(r.d.Host),
		To:      u.Address,
		Subject: l.T("Some of your mail rules have changed or were not imported"),
		ID:      rand.Text() + "." + u.Address,
		Date:    r.d.Now(),
		Text:    text.String(),
	}
	draft, structure, err := officemail.NewDraft(ctx, r.d.Store.Journal(), bytes.NewReader(message.Bytes()))
	if err != nil {
		return err
	}
	defer draft.Discard()

	inbox, err := box.Folder("INBOX")
	if err == nil {
		_, _, err = inbox.Append(ctx, []mailstore.AppendMessage{{Draft: draft, Structure: structure}})
	}
	return err
}

// addRuleItems passes to add the checklist items about the users' rules that are open.
func addRuleItems(states []apitypes.ImportState, add func(item apitypes.CutoverItem, details ...string)) {
	var unread, incomplete, stopped []string
	for _, s := range states {
		if !s.Rules.IsRead && !s.CompleteAsOf.IsZero() {
			unread = append(unread, s.User)
		}
		if n := len(s.Rules.LeftOut); n > 0 {
			incomplete = append(incomplete, fmt.Sprintf("%s (%d)", s.User, n))
		}
		for _, to := range s.Rules.StoppedForwarding {
			stopped = append(stopped, s.User+" → "+to)
		}
	}

	addIfAny := func(subjects []string, name, text, nextStep string) {
		if len(subjects) > 0 {
			add(newItem(apitypes.CutoverItem{Name: name, Text: text, NextStep: nextStep}, subjects, true), subjects...)
		}
	}
	addIfAny(unread, "rules-unread", "Every user's rules, forwarding and automatic reply have been read.",
		"Open ManageSieve (port 4190) on the old server and import again, run posthouse import rules, or have the users set them up again.")
	addIfAny(incomplete, "rules", "No rules that users need were left out.",
		"Read these users' reports, and have them set up what they still need.")
	addIfAny(stopped, "rules-forwarding", "No forwarding that users need stops at the cutover.", "Set it up again if it is still needed.")
}

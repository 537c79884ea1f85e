package migration

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/mailstore/davfetch"
	"posthouse/mailstore/imapfetch"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// maxReportedFolders keeps a report well below the size limit of a row.
const maxReportedFolders = 1000

// importReportRows are the counts and the left-out items of a user's import.
var importReportRows = setting.MailboxRow{Name: "oldserver/"}

// storedReport is the row with the counts of the last run that has read the whole account. A failed run leaves it unchanged.
type storedReport struct {
	From  string  `json:"from"`
	Login string  `json:"login"`
	Mail  section `json:"mail,omitzero"`
	DAV   section `json:"dav,omitzero"`
}

// section is the part of a report about either mail, or calendars and contacts. See apitypes.ImportReport for the fields.
type section struct {
	AtSource apitypes.ImportCounts    `json:"at_source"`
	Imported apitypes.ImportCounts    `json:"imported"`
	Folders  []apitypes.ImportFolder  `json:"folders,omitempty"`
	LeftOut  []apitypes.ImportLeftOut `json:"left_out,omitempty"`
	Omitted  int                      `json:"omitted,omitempty"`
	Notes    []string                 `json:"notes,omitempty"`
	// OnPurpose counts the left-out entries that are no loss, and ItemFolders the mail folders that hold events, tasks or contacts.
	OnPurpose   int `json:"on_purpose,omitempty"`
	ItemFolders int `json:"item_folders,omitempty"`
	// WasRead is true if a run has read calendars and address books.
	WasRead bool `json:"read,omitempty"`

	ACLs          []imapfetch.FolderACL `json:"acls,omitempty"`
	HasOtherPaths bool                  `json:"other_paths,omitempty"`
}

// summarize enters into a user's state what is missing.
func (r storedReport) summarize(s *apitypes.ImportState) {
	s.LeftOut = len(r.Mail.LeftOut) + r.Mail.Omitted + len(r.DAV.LeftOut) + r.DAV.Omitted
	s.LeftOutOnPurpose, s.HasCalendars = r.Mail.OnPurpose+r.DAV.OnPurpose, r.DAV.WasRead
	s.HasOtherPaths = r.Mail.HasOtherPaths
	if s.HasCalendars { // their contents have arrived that way
		s.LeftOutOnPurpose += r.Mail.ItemFolders
	}
}

func reportRows(m mesh.MailboxID) string { return importReportRows.Key(m) }

// readReport returns a mailbox's report, which is empty unless it is about the given account.
func (d *dependencies) readReport(m mesh.MailboxID, from, login string) (r storedReport, err error) {
	b, err := d.Store.Rows().Get(reportRows(m) + "report")
	if err != nil || json.Unmarshal(b, &r) != nil || r.From != from || r.Login != login {
		return storedReport{From: from, Login: login}, err
	}
	return r, nil
}

// updateReport saves what a run has counted, and returns the new report.
func (d *dependencies) updateReport(ctx context.Context, j *job, out *outcome) (storedReport, error) {
	r, err := d.readReport(j.mailbox, j.request.From, j.request.Login)
	if err != nil {
		return r, err
	}
	hasMail, hasDAV := out.mail != nil && wentThrough(out.mailErr), out.dav != nil && wentThrough(out.davErr)
	if hasMail {
		r.Mail = mailSection(out.mail)
		r.Mail.addNotes(out.notes)
	}
	if hasDAV {
		r.DAV = davSection(out.dav)
		r.DAV.WasRead = !out.hasItemFolders || out.dav.Source != davfetch.Counts{} // Exchange's folders have only placeholders
	}
	if out.hasNoDAVAccount {
		r.DAV = section{Notes: []string{noDAVAccountNote(j.request.Login)}}
	}
	if hasMail || hasDAV || out.hasNoDAVAccount {
		err = d.writeReport(ctx, j.mailbox, "report", r)
	}
	return r, err
}

func (d *dependencies) writeReport(ctx context.Context, m mesh.MailboxID, name string, value any) error {
	return d.Store.Rows().Update(ctx, part.SettingsRows(m), func(t *rows.Tx) error {
		t.Put(reportRows(m)+name, []byte(encode(value)))
		return nil
	})
}

func mailSection(r *imapfetch.Result) section {
	s := section{LeftOut: mailLeftOut(r.LeftOut), Omitted: r.Omitted, Notes: r.Notes, OnPurpose: r.Intended, ItemFolders: r.ItemFolders}
	s.ACLs, s.HasOtherPaths = r.ACLs, r.HasOtherPaths
	for i, f := range r.Folders {
		s.AtSource.Messages += f.AtSource
		s.Imported.Messages += f.Imported
		if i < maxReportedFolders {
			s.Folders = append(s.Folders, apitypes.ImportFolder{Kind: "folder", Source: f.Source, Name: f.Name, AtSource: f.AtSource,
				Imported: f.Imported, Local: f.Local})
		}
	}
	if len(r.Folders) > maxReportedFolders {
		s.Notes = append(s.Notes, fmt.Sprintf("Only the first %d folders are listed. The totals include all folders.", maxReportedFolders))
	}
	return s
}

// addNotes adds the result for the IMAP folders of notes, which may be nil.
func (s *section) addNotes(r *davfetch.Result) {
	if r == nil {
		return
	}
	s.AtSource.Notes = r.Source.Notes
	s.Imported.Notes = r.Here.Notes
	s.LeftOut = append(s.LeftOut, davLeftOut(r.LeftOut)...)
	s.Omitted += r.MoreLeftOut
}

func mailLeftOut(items []imapfetch.LeftOut) (out []apitypes.ImportLeftOut) {
	for _, x := range items {
		kind := "message"
		if x.IsFolder {
			kind = "folder"
		}
		out = append(out, apitypes.ImportLeftOut{Kind: kind, Folder: x.Folder, Title: x.Subject, From: x.From, Date: x.Date, Bytes: x.Size,
			Reason: x.Reason, IsPermanent: x.IsPermanent})
	}
	return out
}

// noDAVAccountNote keeps a user name that the calendar server spells differently from passing as an empty account.
func noDAVAccountNote(login string) string {
	return fmt.Sprintf("The calendar and contact server has no account named %s.", login)
}

func davSection(r *davfetch.Result) section {
	return section{AtSource: davCounts(r.Source), Imported: davCounts(r.Here), LeftOut: davLeftOut(r.LeftOut), Omitted: r.MoreLeftOut,
		OnPurpose: r.Intended}
}

func davCounts(c davfetch.Counts) apitypes.ImportCounts {
	return apitypes.ImportCounts{Events: c.Events, Tasks: c.Tasks, Contacts: c.Contacts, Notes: c.Notes}
}

func davLeftOut(items []davfetch.LeftOut) (out []apitypes.ImportLeftOut) {
	for _, x := range items {
		out = append(out, apitypes.ImportLeftOut{Folder: x.Collection, Title: x.Item, Reason: x.Reason, IsPermanent: !x.IsPending})
	}
	return out
}

// report returns the report on a user who lives here.
func (r *runner) report(u *domain.User) (apitypes.ImportReport, error) {
	out := apitypes.ImportReport{Folders: []apitypes.ImportFolder{}, LeftOut: []apitypes.ImportLeftOut{}}
	state, isKnown, err := r.state(u)
	script, scriptErr := r.d.readRules(u)
	if err != nil || scriptErr != nil || !isKnown {
		return out, cmp.Or(err, scriptErr)
	}
	out.State = state
	out.State.Rules = script.ImportedRules
	stored, err := r.d.readReport(u.Mailbox, state.From, state.Login)
	converted := section{LeftOut: script.LeftOut}
	for _, changed := range script.Script.Changed {
		converted.Notes = append(converted.Notes, changed.Reason)
	}
	for _, s := range []section{stored.Mail, stored.DAV, converted} {
		out.AtSource.Add(s.AtSource)
		out.Imported.Add(s.Imported)
		out.Folders, out.LeftOut = append(out.Folders, s.Folders...), append(out.LeftOut, s.LeftOut...)
		out.Omitted, out.Notes = out.Omitted+s.Omitted, append(out.Notes, s.Notes...)
	}
	out.Imported.Notes = max(stored.Mail.Imported.Notes, stored.DAV.Imported.Notes) // both count all of the user's
	return out, err
}

// reportOn implements api.ImportReport at the user's home.
func (r *runner) reportOn(_ context.Context, q apitypes.ImportRequest) (apitypes.ImportReport, error) {
	u, err := r.localUser(q.User)
	if err != nil {
		return apitypes.ImportReport{}, err
	}
	return r.report(u)
}

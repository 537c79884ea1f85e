package webmail

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/emersion/go-message/mail"

	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/users/namesearch"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/mime"
)

const (
	maxSuggestions = 8
	// historyDepth is how many of the latest matching messages are searched for addresses.
	historyDepth = 60
)

// suggestion is a person or, if Group is set, a contact group that a recipient field offers.
type suggestion struct {
	Person
	Group *groupSuggestion
}

// suggestRecipients lists the people who match what is being typed: first those to whom the user
// writes most, and last those who have only written to the user.
func (s *Webmail) suggestRecipients(v *request) error {
	if v.URL.Query().Has("parse") {
		return s.parseRecipients(v)
	}
	find := strings.TrimSpace(v.URL.Query().Get("find"))
	if find == "" {
		return s.render(v, http.StatusOK, "people.html", frame{User: v.User})
	}
	recipients, err := recentRecipients(v.Context(), v.Mail, find)
	if err != nil {
		return err
	}
	senders, err := recentSenders(v, find)
	if err != nil {
		return err
	}
	counts := map[string]int{}
	for _, p := range recipients {
		counts[strings.ToLower(p.Address)]++
	}
	found := slices.Concat(s.d.Directory.People(v.User, find, maxSuggestions), recipients, senders)
	slices.SortStableFunc(found, func(a, b Person) int {
		return cmp.Compare(counts[strings.ToLower(b.Address)], counts[strings.ToLower(a.Address)])
	})
	var suggestions []suggestion
	seen := map[string]bool{}
	for _, p := range found {
		if address := strings.ToLower(p.Address); !seen[address] && len(suggestions) < maxSuggestions {
			suggestions, seen[address] = append(suggestions, suggestion{Person: p}), true
		}
	}
	if suggestions, err = s.addGroups(v, suggestions, find); err != nil {
		return err
	}
	return s.render(v, http.StatusOK, "people.html", frame{User: v.User, Body: suggestions})
}

// suggestRecipientsAway is suggestRecipients without the user's mailbox.
func (s *Webmail) suggestRecipientsAway(v *request) error {
	if v.URL.Query().Has("parse") {
		return s.parseRecipients(v)
	}
	var found []suggestion
	for _, p := range s.d.Directory.People(v.User, v.URL.Query().Get("find"), maxSuggestions) {
		found = append(found, suggestion{Person: p})
	}
	return s.render(v, http.StatusOK, "people.html", frame{User: v.User, Body: found})
}

// parseRecipients splits an address field for the page's chips, with the parser that Send uses.
func (s *Webmail) parseRecipients(v *request) error {
	type chip struct {
		Text    string `json:"text"`
		Name    string `json:"name"`
		Address string `json:"address"`
		IsValid bool   `json:"valid"`
		Delay   string `json:"delay,omitempty"` // why the message will be queued
	}
	chips := []chip{}
	for _, r := range compose.ParseRecipients(v.URL.Query().Get("parse")) {
		c := chip{Text: r.String(), Address: r.Address, IsValid: r.IsValid()}
		if c.IsValid {
			c.Name = r.Name
			c.Delay = s.queuedSentence(v, r.Address)
		}
		chips = append(chips, c)
	}
	v.ResponseWriter.Header().Set("Content-Type", "application/json")
	v.ResponseWriter.Header().Set("Cache-Control", "no-store")
	return json.NewEncoder(v.ResponseWriter).Encode(chips)
}

// recentSenders returns the matching senders of the latest messages.
func recentSenders(v *request, find string) (found []Person, err error) {
	q := access.Query{}
	for word := range strings.FieldsSeq(find) {
		q.Fields = append(q.Fields, access.Field{Name: "From", Value: word})
	}
	page, err := v.Mail.Search(v.Context(), "", q, 0, historyDepth)
	for i := range page.Messages {
		for _, a := range people(page.Messages[i].Envelope.From) {
			if !strings.EqualFold(a.Address, v.User.Address) {
				found = append(found, Person{Name: cmp.Or(a.Name, a.Address), Address: a.Address})
			}
		}
	}
	return found, err
}

// recentRecipients returns the matching recipients of the latest sent messages, once for each message.
func recentRecipients(ctx context.Context, mail access.Mail, find string) (found []Person, err error) {
	folders, err := mail.Folders(ctx)
	if err != nil || !slices.ContainsFunc(folders, func(f access.Folder) bool { return f.Use == mailstore.Sent }) {
		return nil, err
	}
	page, err := mail.Search(ctx, string(mailstore.Sent), access.Query{Participants: strings.Fields(find)}, 0, historyDepth)
	for i := range page.Messages {
		e := &page.Messages[i].Envelope
		for _, a := range people(slices.Concat(e.To, e.Cc, e.Bcc)) {
			if namesearch.Matches(a.Name+" "+a.Address, find) {
				found = append(found, Person{Name: cmp.Or(a.Name, a.Address), Address: a.Address})
			}
		}
	}
	return found, err
}

// people returns the mailboxes in an address list, without the delimiters of groups.
func people(list []mime.Address) (out []*mail.Address) {
	for _, a := range list {
		if a.Mailbox != "" && a.Host != "" {
			out = append(out, &mail.Address{Name: a.Name, Address: email(a)})
		}
	}
	return out
}

package tracking

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/textsearch"
)

// Query is a search of the message history. A message matches if each field is satisfied by one of its steps at or after Since.
// Words match in part, ignoring case and accents. A whole address matches only that address.
type Query struct {
	Text      string    // words in the senders, recipients, subject or ID
	Sender    string    // words in the envelope sender, the From header or the signed-in user
	Recipient string    // words in one recipient
	Since     time.Time // start of the period to search
	// Conditions are further tests, at most four.
	Conditions []func(*Step) bool
	// DisplayName returns the name of the user who has the given address, or "", so that messages
	// can also be found by name. The function may be nil.
	DisplayName func(address string) string
}

// Message is the history of one message: the steps that this node recorded for it, oldest first.
type Message struct {
	// ID is the message's internal ID, as in Step.MessageID.
	ID    string
	Steps []Step
}

// Find returns up to 100 matching messages, newest first.
func (h *History) Find(q Query) ([]Message, error) {
	ids, err := q.match(func(f func(*Step)) error { return h.each(q.Since, f) })
	if err != nil {
		return nil, err
	}
	return h.read(ids[:min(len(ids), apitypes.MaxTraceMatches)], q.Since)
}

// conditions returns the tests that the steps of a message must pass. There is at least one.
func (q Query) conditions() []func(*Step) bool {
	name := func(string) string { return "" }
	if q.DisplayName != nil {
		name = memoize(func(address string) string { return plain(q.DisplayName(address)) })
	}
	sender := func(s *Step) []string {
		return []string{s.From, name(s.From), s.AuthorName, "<" + s.Author + ">", signedInUser(s.Action, s.By)}
	}

	all := slices.Clone(q.Conditions)
	if words := textsearch.Words(q.Sender, plain); !words.IsEmpty() {
		all = append(all, func(s *Step) bool { return words.Matches(sender(s)...) })
	}
	if words := textsearch.Words(q.Recipient, plain); !words.IsEmpty() {
		all = append(all, func(s *Step) bool {
			return slices.ContainsFunc(s.To, func(a string) bool { return words.Matches(a, name(a)) })
		})
	}
	if words := textsearch.Words(q.Text, plain); !words.IsEmpty() || len(all) == 0 {
		all = append(all, func(s *Step) bool {
			fields := append(sender(s), s.MessageID, s.CopyID, s.Subject)
			for _, a := range s.To {
				fields = append(fields, a, name(a))
			}

			id := ""
			if s.Action == accepted {
				id = strings.Trim(plain(s.Detail), "<>")
			}
			isNotID := func(term string) bool { return id == "" || strings.Trim(plain(term), "<>") != id }
			return !slices.ContainsFunc(words.Missing(fields...).Terms(), isNotID)
		})
	}
	return all
}

// signedInUser returns the address of the user who submitted a message, or "" for another step or an anonymous client.
func signedInUser(action, by string) string {
	if action != accepted || !strings.Contains(by, "@") {
		return ""
	}
	return by
}

// match returns the newest messages whose steps, as each supplies them, satisfy q. It returns one more than
// apitypes.MaxTraceMatches if there are that many.
func (q Query) match(each func(func(*Step)) error) ([]string, error) {
	type progress struct {
		at     int64 // of the last step that met a condition
		passed uint8 // a bit for each condition
	}
	conditions, seen := q.conditions(), map[string]progress{}
	err := each(func(s *Step) {
		for i, passes := range conditions {
			if s.At >= q.Since.Unix() && passes(s) {
				seen[s.MessageID] = progress{s.At, seen[s.MessageID].passed | 1<<i}
			}
		}
	})
	maps.DeleteFunc(seen, func(_ string, p progress) bool { return p.passed != 1<<len(conditions)-1 })
	ids := slices.SortedFunc(maps.Keys(seen), func(a, b string) int { return cmp.Or(cmp.Compare(seen[b].at, seen[a].at), cmp.Compare(a, b)) })
	return ids[:min(len(ids), apitypes.MaxTraceMatches+1)], err
}

// read returns those of the given messages that this node has recorded, in the same order. It includes the week before since,
// because a message may have been accepted long before the step that matched.
func (h *History) read(ids []string, since time.Time) ([]Message, error) {
	out, found := make([]Message, len(ids)), map[string]*Message{}
	for i, id := range ids {
		out[i].ID, found[id] = id, &out[i]
	}
	err := h.each(since.Add(-7*24*time.Hour), func(s *Step) {
		if m := found[s.MessageID]; m != nil {
			m.Steps = append(m.Steps, *s)
		}
	})
	return slices.DeleteFunc(out, func(m Message) bool { return len(m.Steps) == 0 }), err
}

// memoize caches the results of f. The returned function is not safe for concurrent use.
func memoize[V any](f func(string) V) func(string) V {
	results := map[string]V{}
	return func(key string) V {
		v, ok := results[key]
		if !ok {
			v = f(key)
			results[key] = v
		}
		return v
	}
}

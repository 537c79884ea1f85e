package rules

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"posthouse/mesh"
)

// Opinion is a user's junk setting for a sender.
type Opinion string

// The zero Opinion means no setting.
const (
	Allowed Opinion = "allowed" // never junk
	Blocked Opinion = "blocked" // always junk
)

// MaxSenders is the maximum number of senders in a user's list.
const MaxSenders = 2000

// Sender is an address, or a domain, which covers all addresses in it and its subdomains.
type Sender struct {
	Who     string  `json:"who"` // in lower case, such as anna@example.net or example.net
	Opinion Opinion `json:"is"`
}

type senders struct {
	Version int      `json:"version"`
	Senders []Sender `json:"senders"`
}

// Senders returns a user's allowed and blocked senders, in alphabetical order.
func (s *Store) Senders(m mesh.MailboxID) ([]Sender, error) {
	l, err := read[senders](s, sendersKey(m))
	return l.Senders, err
}

func (l senders) version() int { return l.Version }

// SetSender allows or blocks a sender; "" removes the entry.
func (s *Store) SetSender(ctx context.Context, m mesh.MailboxID, who string, is Opinion) error {
	who = strings.ToLower(who)
	s.opinions.Lock()
	defer s.opinions.Unlock()
	all, err := s.Senders(m)
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(slices.Clone(all), func(x Sender) bool { return x.Who == who })
	if is != "" {
		if len(all) >= MaxSenders {
			return ErrTooMany
		}
		all = append(all, Sender{who, is})
	}
	slices.SortFunc(all, func(a, b Sender) int { return cmp.Compare(a.Who, b.Who) })
	return s.write(ctx, m, sendersKey(m), len(all) == 0, senders{1, all})
}

// Opinion returns a user's setting for an address. The most specific entry applies: the address, then its domain, then
// parent domains.
func (s *Store) Opinion(m mesh.MailboxID, address string) (Opinion, error) {
	all, err := s.Senders(m)
	if err != nil || len(all) == 0 {
		return "", err
	}
	who := strings.ToLower(address)
	for {
		if i := slices.IndexFunc(all, func(x Sender) bool { return x.Who == who }); i >= 0 {
			return all[i].Opinion, nil
		}
		at := strings.LastIndexByte(who, '@')
		if at < 0 {
			at = strings.IndexByte(who, '.')
		}
		if at < 0 {
			return "", nil
		}
		who = who[at+1:]
	}
}

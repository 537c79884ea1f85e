package dkim

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Public is the public part of Keys and their rotation state. New keys wait until their records are in DNS; then they
// start signing and their predecessors retire. A retired key's records stay for Overlap, because mail that it signed is
// still in transit.
type Public struct {
	Name    string    `json:"-"`
	Made    time.Time `json:"made"`
	Signs   time.Time `json:"signs,omitzero"` // when signing began; zero while waiting for DNS
	Old     time.Time `json:"old,omitzero"`   // when signing ended
	Records []Record  `json:"records"`
}

// Overlap is how long the records of retired keys are needed. Mail servers retry for 5 days, and some mail clients
// verify signatures again on download.
const Overlap = 7 * 24 * time.Hour

// ParsePublic parses the result of Public.Text.
func ParsePublic(name, text string) (Public, error) {
	p := Public{Name: name}
	if err := json.Unmarshal([]byte(text), &p); err != nil {
		return p, fmt.Errorf("read signing key %s: %w", name, err)
	}
	return p, nil
}

// Text serializes everything except Name.
func (p Public) Text() (string, error) {
	b, err := json.Marshal(p)
	return string(b), err
}

const namePrefix = "ph"

func number(name string) int {
	n, _ := strconv.Atoi(strings.TrimPrefix(name, namePrefix)) // other names yield 0 and sort first
	return n
}

// Sort orders keys by age, the newest last.
func Sort(ring []Public) {
	slices.SortFunc(ring, func(a, b Public) int { return cmp.Or(number(a.Name)-number(b.Name), strings.Compare(a.Name, b.Name)) })
}

// NextName returns the name for the keys that follow those in ring.
func NextName(ring []Public) string {
	last := 0
	for _, p := range ring {
		last = max(last, number(p.Name))
	}
	return namePrefix + strconv.Itoa(last+1)
}

// Signing returns the keys in use.
func Signing(ring []Public) (p Public, ok bool) {
	for _, x := range ring {
		if !x.Signs.IsZero() && x.Old.IsZero() {
			p, ok = x, true
		}
	}
	return p, ok
}

// Waiting returns the newest keys, and whether they are still waiting for their DNS records.
func Waiting(ring []Public) (p Public, ok bool) {
	if len(ring) == 0 {
		return p, false
	}
	p = ring[len(ring)-1]
	return p, p.Signs.IsZero()
}

// Advance returns the rotation steps that are due. published means that the waiting keys' records are in DNS. The
// caller deletes the entries in gone, and the private keys of the retired entries in changed.
func Advance(ring []Public, now time.Time, published bool) (changed []Public, gone []string) {
	w, waits := Waiting(ring)
	for _, p := range ring {
		switch {
		case waits && published && p.Name == w.Name:
			p.Signs = now
			changed = append(changed, p)
		case waits && published && p.Old.IsZero():
			p.Old = now
			changed = append(changed, p)
		case !p.Old.IsZero() && now.Sub(p.Old) > Overlap:
			gone = append(gone, p.Name)
		}
	}
	return changed, gone
}

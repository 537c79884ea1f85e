// Package sieve converts a Sieve script (RFC 5228) to a user's rules, forwarding and automatic reply. It does not run scripts.
// The migration calls it, and stores the result.
package sieve

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"posthouse/mailstore/rules"
)

// MaxScriptBytes limits a script. It is Pigeonhole's default limit.
const MaxScriptBytes = 1 << 20

// Options describe the owner of a script.
type Options struct {
	// Addresses are the user's own addresses.
	Addresses []string
	// Folder returns our name for a folder of the script: "INBOX" for the inbox, string(mailstore.Trash) for the Trash folder,
	// and "" if mail cannot be filed there. It is required.
	Folder func(name string) string
	// Include returns another personal script of the user (RFC 6609). If it is nil, no script can be included.
	Include func(name string) ([]byte, error)
}

// Result is what a script becomes.
type Result struct {
	// Rules are within the limits of package rules. The caller creates their folders.
	Rules []rules.Rule
	// ForwardTo is the address that gets all mail, or "". KeepCopy means that the mailbox gets it too.
	ForwardTo string
	KeepCopy  bool
	// Reply is the zero value if the script has no automatic reply.
	Reply rules.AutoReply
	// Converted counts the script's rules that were converted. One of them may have become several of ours.
	Converted int
	// Left lists the other rules, in order, including those that were converted only in part.
	Left []Leftover
	// Changed lists the converted rules that work differently here.
	Changed []Leftover
}

// Leftover is a rule of the script that was not converted, or not exactly.
type Leftover struct {
	Name   string // from the editor's comment, or ""
	Text   string // as in the script
	Reason string // one of the constants below
}

// The reasons why a rule is left. With ReasonReplyOnly, it also counts as converted. ReasonReplyDetails is for Result.Changed.
const (
	ReasonDisabled     = "It was turned off."
	ReasonCondition    = "It has a condition that rules here do not have, or that works differently here."
	ReasonAction       = "It has an action that rules here do not have, or a folder, address or included script that cannot be used."
	ReasonSize         = "It exceeds the limits for rules, conditions or forwarding addresses."
	ReasonCopies       = "It stores several copies of a message. Rules here store one."
	ReasonOverlap      = "An earlier rule may file the same message in another folder. Here, only the first rule would move it."
	ReasonOrder        = "Another rule may change what it does to the same message, which works differently here."
	ReasonDependent    = "It depends on an earlier rule that was not converted."
	ReasonReply        = "The automatic reply here cannot be limited to some messages, and is not sent for deleted ones."
	ReasonReplyOnly    = "The reply was converted. The rule's other actions were not, because they cannot be limited to certain days here."
	ReasonReplyDetails = "The reply was converted, but it has the standard subject and sender, and each sender gets it once a week."
)

type converter struct {
	Options
	Result
	steps      []*step
	included   []string
	trashesAll bool // a rule moves to Trash whatever reaches it

	nodes, conditions, comparisons int // so far, in all scripts
}

// Convert converts a script. It returns an error only if the script cannot be parsed.
func Convert(script []byte, o Options) (Result, error) {
	c := converter{Options: o}
	if err := c.read(script, always()); err != nil {
		return Result{}, fmt.Errorf("parse Sieve script: %w", err)
	}

	for i, s := range c.steps {
		c.convertStep(i)
		if s.Reason != "" && !slices.Contains(c.Left, s.Leftover) { // nested steps share their text
			c.Left = append(c.Left, s.Leftover)
		}
	}
	return c.Result, nil
}

// read appends the steps of a script that runs for the messages that match when.
func (c *converter) read(script []byte, when formula) error {
	if len(script) > MaxScriptBytes || !utf8.Valid(script) {
		return fmt.Errorf("it is not UTF-8 text of at most %d bytes", MaxScriptBytes)
	}
	source := strings.TrimPrefix(string(script), "\ufeff")
	p := parser{source: strings.ReplaceAll(source, "\r\n", "\n"), nodes: c.nodes}
	p.advance()
	block := p.commands("")
	c.nodes = p.nodes
	if p.err == nil {
		c.walk(block, when, nil)
	}
	return p.err
}

// Command compare measures Posthouse against Debian 13's Postfix and Dovecot on this machine and prints a Markdown table.
// It speaks only SMTP and IMAP to the servers, so the same code measures both sides. `make compare` runs it from the top of the
// repository, as root; README.md defines each row.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"
)

const (
	exitFailure     = 1
	exitUsage       = 2
	exitInterrupted = 130
)

// options holds the command line.
type options struct {
	program        string // path of the Posthouse binary
	baseline       string // path of a second Posthouse binary, or ""
	groups         groupList
	baselineGroups groupList
	peersOnce      groupList
	lines          lineList
	hasReplicas    bool
	repetitions    int
	messages       int // in each large folder
	officeUsers    int
	aged           agedOptions
	jsonFile       string
	parentDir      string
}

// groupList is a flag that holds the names of groups.
type groupList []string

func (l *groupList) String() string { return strings.Join(*l, ",") }

func (l *groupList) Set(value string) error {
	*l = strings.Split(value, ",")
	for _, name := range *l {
		if !allGroups().has(name) {
			return fmt.Errorf("unknown group %q; the groups are %s", name, strings.Join(allGroups(), ", "))
		}
	}
	return nil
}

func (l groupList) has(name string) bool { return slices.Contains(l, name) }

// parseOptions reads the command line. It reports errors to output.
func parseOptions(args []string, output io.Writer) (options, error) {
	o := options{groups: defaultGroups(), baselineGroups: groupList{groupLarge, groupAccept, groupDeliver}}
	flags := flag.NewFlagSet("compare", flag.ContinueOnError)
	flags.SetOutput(output)
	flags.StringVar(&o.program, "posthouse", "bin/posthouse", "the Posthouse `binary` to measure")
	flags.StringVar(&o.baseline, "baseline", "", "also measure this Posthouse `binary`, such as an earlier version")
	flags.Var(&o.groups, "groups", "the `groups` of rows to measure")
	flags.Var(&o.baselineGroups, "baseline-groups", "the `groups` in which the baseline takes part")
	flags.Var(&o.peersOnce, "peers-once", "measure Postfix and Dovecot only once in these `groups`, to save time")
	flags.Var(&o.lines, "lines", "in the group lines, measure only these lines or `rows`, such as dsl or far-small")
	flags.BoolVar(&o.hasReplicas, "replicas", false, "turn on Posthouse's replicas, except in rows that do so themselves")
	flags.IntVar(&o.repetitions, "repetitions", 3, "how often each measurement is repeated")
	flags.IntVar(&o.messages, "messages", defaultMessages, "the number of messages in each large folder")
	flags.IntVar(&o.officeUsers, "office-users", officeUsers, "the number of users in the group office")
	parts := flags.String("aged-parts", "use,day,month", "the `parts` of the group aged to measure")
	flags.IntVar(&o.aged.small, "aged-small", 200_000, "the number of messages in the smaller store of the group aged")
	flags.IntVar(&o.aged.large, "aged-large", 2_000_000, "the number of messages in the larger store of the group aged")
	flags.IntVar(&o.aged.nights, "aged-nights", monthNights, "the number of nights in a month of the group aged")
	flags.StringVar(&o.aged.profileDir, "aged-profiles", "", "keep the CPU and heap profiles of the group aged in this `directory`")
	flags.StringVar(&o.jsonFile, "json", "", "also write the report, with every repetition, to this `file`")
	flags.StringVar(&o.parentDir, "dir", "/var/tmp", "a `directory` on the disk to measure; needs about 40 GB")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	o.aged.parts = strings.Split(*parts, ",")
	err := o.aged.check()
	switch {
	case flags.NArg() > 0:
		err = fmt.Errorf("unexpected argument %q", flags.Arg(0))
	case o.repetitions < 1 || o.messages < 1:
		err = errors.New("--repetitions and --messages must be at least 1")
	case o.groups.has(groupAged) && o.baseline != "":
		err = fmt.Errorf("the baseline of the group aged is release %s; run it without --baseline", agedRelease)
	case o.groups.has(groupAged) && runtime.GOARCH != "amd64":
		err = errors.New("the group aged can advance clocks only on amd64")
	case o.officeUsers < 10*webmailUsers:
		err = fmt.Errorf("--office-users must be at least %d", 10*webmailUsers)
	}
	if err != nil {
		fmt.Fprintln(output, err)
	}
	return o, err
}

func main() {
	o, err := parseOptions(os.Args[1:], os.Stderr)
	if errors.Is(err, flag.ErrHelp) {
		return
	} else if err != nil {
		os.Exit(exitUsage)
	}
	var status int
	if dir := os.Getenv(sandboxVariable); dir != "" && os.Getpid() == 1 {
		status, err = compare(o, dir)
	} else {
		status, err = runInSandbox(o)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "compare:", err)
		status = exitFailure
	}
	os.Exit(status)
}

// compare runs the measurements inside the sandbox and prints the report, which is partial after an interruption.
// It leaves the servers running: they end with this process.
func compare(o options, dir string) (status int, err error) {
	if err := prepareSandbox(dir); err != nil {
		return 0, err
	}
	c := &comparison{options: o, dir: dir, started: time.Now()}
	r := report{Arguments: os.Args[1:], Messages: o.messages, Repetitions: o.repetitions, Machine: describeMachine(dir)}
	if r.Versions, err = readVersions(o, dir); err != nil {
		return 0, err
	}
	if o.groups.has(groupLines) {
		r.Prose = measureProse()
	}
	otherSeconds := otherCPUSeconds()
	done := make(chan error, 1)
	go func() { done <- c.run() }()
	select {
	case err = <-done:
	case <-interruption():
		status = exitInterrupted
	}
	r.IsComplete = err == nil && status == 0
	r.Seconds = time.Since(c.started).Seconds()
	r.OtherCores = max(0, otherCPUSeconds()-otherSeconds) / r.Seconds
	r.Rows = c.results.summarize()
	fmt.Print(r.markdown())
	if o.jsonFile != "" {
		data, jsonErr := json.MarshalIndent(r, "", "  ")
		if jsonErr == nil {
			jsonErr = os.WriteFile(o.jsonFile, append(data, '\n'), 0o644)
		}
		err = errors.Join(err, jsonErr)
	}
	if slices.ContainsFunc(r.Rows, func(s summary) bool { return len(s.Errors) > 0 }) {
		err = errors.Join(err, errors.New("some measurements failed; see the list below the table"))
	}
	return status, err
}

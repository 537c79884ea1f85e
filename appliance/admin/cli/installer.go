package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance"
	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/cryptdir"
	"posthouse/appliance/core/dataowner"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/core/listener"
	"posthouse/mesh"
)

const (
	// outcomeLimit is how long the installer waits for the first outcome of a start or a join.
	outcomeLimit = 10 * time.Second
	// maxDataFileBytes limits each file that the installer reads from the data directory.
	maxDataFileBytes = 64 << 20
)

// installer returns the commands that the package's scripts call. They may change, except those that VM images call: host and is-new.
func (a *app) installer() *cobra.Command {
	c := &cobra.Command{Use: "installer", Short: "Support the package's installation scripts", Hidden: true}
	c.AddCommand(
		&cobra.Command{Use: "host NAME [DOMAIN]", Short: "Check a host name, and print it completed with the domain", Hidden: true,
			Args: usage(cobra.RangeArgs(1, 2)), RunE: a.printHost},
		&cobra.Command{Use: "suggest", Short: "Print the master that the local network's DNS suggests", Hidden: true,
			Args: usage(cobra.NoArgs), RunE: a.printSuggestion},
		&cobra.Command{Use: "is-new", Short: "Succeed only if this machine has never created or joined a company", Hidden: true,
			Args: usage(cobra.NoArgs), RunE: a.checkNew},
		&cobra.Command{Use: "forget", Short: "Discard a stopped machine's unfinished setup", Hidden: true,
			Args: usage(cobra.NoArgs), RunE: a.forgetSetup},
		&cobra.Command{Use: "unpack-update VERSION FILE", Short: "Write the uploaded package to FILE if it is signed and newer than VERSION",
			Hidden: true, Args: usage(cobra.ExactArgs(2)), RunE: a.unpackUpdate},
		&cobra.Command{Use: "outcome [ADDRESS]", Short: "Wait briefly, then print the office's state and the next step", Hidden: true,
			Args: usage(cobra.MaximumNArgs(1)), RunE: a.on(a.showOutcome)})
	return c
}

func (a *app) printHost(_ *cobra.Command, args []string) error {
	host, err := completeHost(args[0], strings.Join(args[1:], ""))
	if err != nil {
		return &ExitError{exUsage, err}
	}
	a.line(host)
	return nil
}

// completeHost adds the domain to a short host name. If the domain is "", the name stays short.
func completeHost(typed, domain string) (string, error) {
	host := strings.ToLower(strings.TrimSuffix(strings.TrimSpace(typed), "."))
	if !join.IsHostName(host) {
		return "", fmt.Errorf("%q cannot be this server's host name; use a name such as plzen.company.com", typed)
	}
	if full := host + "." + strings.ToLower(domain); !strings.Contains(host, ".") && join.IsHostName(full) {
		return full, nil
	}
	return host, nil
}

func (a *app) printSuggestion(c *cobra.Command, _ []string) error {
	cfg, err := a.loadForInstaller()
	if err != nil {
		return err
	}
	a.line(join.Suggest(c.Context(), installerEnvironment(cfg).WithDefaults(), cfg.Host).Target)
	return nil
}

func (a *app) checkNew(*cobra.Command, []string) error {
	cfg, err := a.loadForInstaller()
	if err != nil {
		return err
	}
	if err := dataowner.Become(cfg.DataDir); err != nil {
		return err
	}
	return checkNotSetUp(cfg)
}

func checkNotSetUp(cfg *config.Config) error {
	isSetUp, err := appliance.IsSetUp(dataEnvironment(cfg), cfg.DataDir)
	if isSetUp || cryptdir.New(dataEnvironment(cfg).WithDefaults(), cfg).IsPermanent() {
		return &ExitError{exConflict, errors.New("this office already belongs to a company, so the installer's answers no longer apply")}
	}
	return err
}

func (a *app) forgetSetup(c *cobra.Command, _ []string) error {
	cfg, err := a.loadForInstaller()
	if err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(cfg.DataDir, "node.json")); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err := dataowner.Become(cfg.DataDir); err != nil {
		return err
	}
	unlock, err := lockData(c.Context(), cfg.DataDir)
	if err != nil {
		return err
	}
	defer unlock()
	if err := checkNotSetUp(cfg); err != nil {
		return err
	}
	if dir := cryptdir.New(dataEnvironment(cfg).WithDefaults(), cfg); dir.IsPending() { // it has the former intent
		if err := dir.Update(func(f *cryptdir.File) { f.IsAbandoned = true }); err != nil {
			return err
		}
	}
	return appliance.ForgetSetup(dataEnvironment(cfg), cfg.ContainerDir())
}

// loadForInstaller tolerates a missing configuration file and a wrong host name, which the installer is about to correct.
func (a *app) loadForInstaller() (*config.Config, error) {
	text, err := os.ReadFile(a.config)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	cfg, problems := config.Parse(string(text))
	if cfg == nil || slices.ContainsFunc(problems, func(p config.Problem) bool { return p.Key != "host" && p.Key != "name" }) {
		return a.load()
	}
	return cfg, nil
}

func installerEnvironment(cfg *config.Config) environment.Environment {
	return environment.System(cfg.Resolver, slog.New(slog.DiscardHandler))
}

// dataEnvironment is for reading the data directory, whose content a compromised node controls.
func dataEnvironment(cfg *config.Config) environment.Environment {
	env := installerEnvironment(cfg)
	env.Files = regularFiles{env.Files}
	return env
}

// regularFiles reads only regular files of a bounded size. The process can read any file even after dataowner.Become, so it
// must not follow a link, and a FIFO would block the installation.
type regularFiles struct{ environment.Files }

func (regularFiles) Read(name string) ([]byte, error) {
	f, err := os.OpenFile(name, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() > maxDataFileBytes {
		return nil, fmt.Errorf("%s is not a regular file of at most %d MB", name, maxDataFileBytes>>20)
	}
	return io.ReadAll(io.LimitReader(f, info.Size()))
}

// showOutcome takes this machine's IP address as an argument, because its name may not be in the DNS yet.
func (a *app) showOutcome(c *cobra.Command, n *api.Client, args []string) error {
	cfg, err := a.load()
	if err != nil {
		return err
	}
	s, err := awaitOutcome(c.Context(), func(ctx context.Context) (apitypes.Status, error) { return api.Status.Call(ctx, n) })
	if errors.Is(err, api.ErrNoResponse) {
		return &ExitError{exUnavailable, errors.New("the service is not running")}
	}
	if err != nil {
		return err
	}
	a.line(describeOutcome(s, cfg.Listen.HTTPS, strings.Join(args, ""))...)
	a.suggestIfFresh(c.Context(), n, s)
	return nil
}

// awaitOutcome returns the first status that has an outcome, or the last one within outcomeLimit. A node that has
// stopped responding and is starting again is probably in a crash loop, so the result is then api.ErrNoResponse.
func awaitOutcome(ctx context.Context, status func(context.Context) (apitypes.Status, error)) (apitypes.Status, error) {
	end := time.Now().Add(outcomeLimit)
	ctx, cancel := context.WithTimeout(ctx, 2*outcomeLimit) // also ends a request to a node that hangs
	defer cancel()
	var hasResponded bool
	var lostErr error
	for {
		s, err := status(ctx)
		switch {
		case err == nil && hasOutcome(s):
			return s, nil
		case err == nil:
			hasResponded = true
		case hasResponded && errors.Is(err, api.ErrNoResponse):
			lostErr = err
		}
		if time.Now().After(end) || !mesh.Sleep(ctx, 200*time.Millisecond) {
			if err == nil && !isStarted(s) {
				err = lostErr
			}
			return s, err
		}
	}
}

// isStarted reports whether the status comes from a node that has finished starting. Until then, its State means nothing.
func isStarted(s apitypes.Status) bool { return s.Code != "" }

func hasOutcome(s apitypes.Status) bool {
	has := func(match func(alerts.Condition) bool) bool { return slices.ContainsFunc(s.Conditions, match) }
	switch {
	case !isStarted(s):
		return has(func(c alerts.Condition) bool { return c.Name == alerts.CannotStart })
	case s.State == string(mesh.Draining), isAdoptingHost(s):
		return false
	case s.State == string(mesh.Joining):
		return has(func(c alerts.Condition) bool { return c.Subject == "join" })
	case s.State == string(mesh.Serving):
		return s.Master != "" && !has(func(c alerts.Condition) bool { return c.Name == alerts.DownloadingSettings })
	}
	return true
}

// describeOutcome returns the lines that end an installation. They leave out the other offices' alerts.
func describeOutcome(s apitypes.Status, httpsAddress, ownIP string) (lines []string) {
	isMember := isStarted(s) && s.State == string(mesh.Serving)
	if isMember {
		lines = append(lines, fmt.Sprintf("This server (%s) is the office %s of %s.", s.Host, s.Node, s.Domain))
	}
	shown := s.Alerts()
	if !isMember {
		shown = append(shown, s.Notices()...)
	}
	if s.State == string(mesh.Fresh) && s.SetupURL != "" { // the administrator has chosen this, so it is not a problem
		shown = slices.DeleteFunc(shown, func(c alerts.Condition) bool { return c.Name == alerts.NotSetUp })
		lines = append(lines, "Posthouse is installed. To set up this office, open this address in a browser and enter the code.",
			"  Address:    "+s.SetupURLAt(ownIP),
			"  Setup code: "+s.SetupCode)
	}
	for _, c := range shown {
		if c.Office == "" {
			lines = append(lines, describeCondition(c))
		}
	}
	if !hasOutcome(s) && len(s.JoinProgress) > 0 {
		lines = append(lines, "Latest step: "+s.JoinProgress[len(s.JoinProgress)-1])
	}
	if !hasOutcome(s) || len(shown) > 0 {
		lines = append(lines, "To see the current state, run: posthouse status")
	}
	isUnverified := slices.ContainsFunc(shown, func(c alerts.Condition) bool {
		return c.Name == alerts.OfficeUnverified && c.Subject == s.Node
	})
	if isMember && !isUnverified && httpsAddress != config.Off && !listener.IsClosed(s.Conditions, listener.HTTPS) {
		host, port, _ := net.SplitHostPort(httpsAddress)
		if net.ParseIP(host).IsUnspecified() {
			host = ""
		}
		address := net.JoinHostPort(cmp.Or(host, ownIP, s.Host), port)
		lines = append(lines, "Sign in at https://"+strings.TrimSuffix(address, ":443")+"/")
	}
	return lines
}

package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"posthouse/appliance"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/cryptdir"
	"posthouse/appliance/core/dataowner"
	"posthouse/appliance/core/doctext"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/offline"
	"posthouse/appliance/monitor/logs"
	"posthouse/mesh"
)

func (a *app) serve() *cobra.Command {
	return a.serveOn(func(dnsServer string, logger *slog.Logger) environment.Environment {
		env := environment.System(dnsServer, logger)
		env.DialExtractor = doctext.DialUnit
		return env
	})
}

// serveOn returns the serve command for the environment that machine creates.
func (a *app) serveOn(machine func(dnsServer string, logger *slog.Logger) environment.Environment) *cobra.Command {
	return &cobra.Command{Use: "serve", Short: "Run the Posthouse server for this office",
		Long: `Runs the server until it receives SIGTERM. The server then refuses new sessions, gives
active sessions 20 seconds to finish, transfers the master role if this office is the master,
and exits within 10 more seconds unless its disk is slow.
Events are logged to standard error as JSON, one per line. If root starts the server, it
runs as the owner of the data directory.`,
		Args: usage(cobra.NoArgs),
		Example: `  posthouse serve
  posthouse serve --config /etc/posthouse/posthouse.toml
  systemctl start posthouse        # run as a service`,
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := a.load()
			if err != nil {
				return err
			}
			var level slog.Level
			if err := level.UnmarshalText([]byte(cfg.LogLevel)); err != nil {
				return &ExitError{exConfig, err}
			}
			out := newLines(a.Err)
			defer out.Flush()
			var isEncrypted atomic.Bool
			conceal := func(_ []string, field slog.Attr) slog.Attr {
				if isEncrypted.Load() {
					return logs.Conceal(field)
				}
				return field
			}
			logger := slog.New(prompt{slog.NewJSONHandler(out, &slog.HandlerOptions{Level: level, ReplaceAttr: conceal}), out})
			// A socket left by a killed node blocks the next start. One that responds belongs to a running node and must stay.
			if answers(c.Context(), cfg.ControlSocket) {
				return &ExitError{exConflict,
					fmt.Errorf("another instance of Posthouse is already running with the control socket %s; stop it first, or configure a "+
						"different control_socket",
						cfg.ControlSocket)}
			}
			for _, old := range []string{cfg.ControlSocket, config.MailSocket(cfg.ControlSocket)} {
				if err := os.Remove(old); err != nil && !errors.Is(err, os.ErrNotExist) {
					return &ExitError{exCantCreate, fmt.Errorf("remove stale socket: %w", err)}
				}
			}
			if err := dataowner.Become(cfg.DataDir, filepath.Dir(cfg.ControlSocket)); err != nil {
				return &ExitError{exCantCreate, err}
			}
			unlock, err := lockData(c.Context(), cfg.DataDir)
			if err != nil {
				return err
			}
			defer unlock()
			ctx, cancel := context.WithCancel(c.Context())
			var wg sync.WaitGroup
			wg.Go(func() { tidy(ctx) })
			wg.Go(func() { notify(ctx, cfg.ControlSocket) })
			defer wg.Wait()
			defer cancel()
			var again *appliance.RestartError
			plainTempDir := os.TempDir()
			for {
				env := machine(cfg.Resolver, logger)
				container := cfg.DataDir
				cfg, err := appliance.AwaitUnlock(ctx, cfg, env)
				if errors.Is(err, context.Canceled) {
					return nil
				} else if err != nil {
					return startError(dataowner.AddRemedy(err, container))
				}
				tempDir := plainTempDir // an encrypted directory may have been discarded
				isEncrypted.Store(cfg.IsEncrypted())
				if cfg.IsEncrypted() {
					tempDir = cfg.DataDir
				}
				os.Setenv("TMPDIR", tempDir) // it fails only for a path with a null byte
				if err := logs.CaptureCrashes(cfg.DataDir); err != nil {
					logger.Warn("a crash would be reported only in the system journal", "err", err)
				}

				if err := backup.Install(cfg.DataDir); err != nil {
					return fmt.Errorf("install restored data: %w", dataowner.AddRemedy(err, cfg.DataDir))
				}
				n, err := appliance.New(appliance.ApplySavedNames(cfg, env), env, a.version)
				if err != nil {
					return err
				}
				if again != nil {
					n.Resume(again)
				}
				if err := n.Run(ctx); !errors.As(err, &again) {
					return startError(dataowner.AddRemedy(err, cfg.DataDir))
				}
			}
		}}
}

// startError adds advice to the error for a port that cannot be opened.
func startError(err error) error {
	var op *net.OpError
	if !errors.As(err, &op) || op.Op != "listen" {
		return err
	}
	next := "configure an address of this machine, or a different port"
	switch {
	case errors.Is(err, os.ErrPermission) && op.Net == "unix":
		next = "let the owner of the data directory write to the socket's directory, or configure a different control_socket"
	case errors.Is(err, os.ErrPermission):
		next = "ports below 1024 require root or the packaged service; run Posthouse as root or as that service, or configure a different port"
	}
	return &ExitError{exCantCreate, fmt.Errorf("%w; %s", err, next)}
}

// dying is how long a killed process may keep its files open, because its memory is released first.
const dying = 2 * time.Second

// answers reports whether a living process listens on a control socket.
func answers(ctx context.Context, socket string) bool {
	for end := time.Now().Add(dying); ; {
		c, err := net.Dial("unix", socket)
		if err != nil {
			return false
		}
		c.Close()
		if time.Now().After(end) {
			return true
		}
		if !mesh.Sleep(ctx, 20*time.Millisecond) {
			return true
		}
	}
}

// storeError gives an error of a store its exit code, unless it has one, such as that of a
// node that runs.
func storeError(err error, dataDir string) error {
	if _, ok := errors.AsType[*apitypes.Error](err); ok {
		return err
	}
	return &ExitError{exIOErr, dataowner.AddRemedy(err, dataDir)}
}

func (a *app) store() *cobra.Command {
	c := &cobra.Command{Use: "store", Short: "Maintain the message store while Posthouse is stopped",
		Long: `Checks and maintains the message store. The store consists of a message log, which holds
the authoritative data, and an index, which can be rebuilt from the log at any time.
Before you use these commands, stop Posthouse with systemctl stop posthouse.`,
		Example: `  posthouse store verify
  posthouse store rebuild`}
	var data string
	folder := func() (string, error) {
		dir := data
		if dir == "" {
			cfg, err := a.load()
			if err != nil {
				return "", err
			}
			dir = cfg.DataDir
		}
		resolved, isLocked := cryptdir.OnMachine(&config.Config{DataDir: dir}).Resolve()
		if isLocked {
			return "", cryptdir.ErrLocked
		}
		dir = resolved.DataDir
		if _, err := os.Stat(filepath.Join(dir, "log")); errors.Is(err, os.ErrNotExist) {
			return "", &ExitError{exNoInput, fmt.Errorf("no message store found in %s; specify the data directory with --data", dir)}
		}
		return dir, dataowner.Become(dir)
	}
	flags := func(c *cobra.Command) *cobra.Command {
		c.Flags().StringVar(&data, "data", "", "data directory (default: from the configuration file)")
		return c
	}
	verify := a.listing(flags(&cobra.Command{Use: "verify", Short: "Check the message store for damage",
		Long: `Verifies the checksums of all files of a stopped office (the message log, the election
state, the key and the small state files), and reports the file and offset of any damage.
Exits with 1 if there is damage, or with 75 if Posthouse is running.

The index is not verified here. It is checked at every start and rebuilt from the log if
necessary.`, Args: usage(cobra.NoArgs),
		Example: `  posthouse store verify
  posthouse store verify --data /var/lib/posthouse --json`,
		RunE: func(c *cobra.Command, _ []string) error {
			dir, err := folder()
			if err != nil {
				return err
			}
			r, err := offline.Verify(c.Context(), dir)
			if err != nil {
				return dataowner.AddRemedy(err, dir)
			}
			if a.json {
				if err := a.print(r, "", nil); err != nil {
					return err
				}
			} else {
				for _, d := range r.Damage {
					fmt.Fprintln(a.Out, printable(d.String()))
				}
				fmt.Fprintf(a.Out, "Read %d segments, %d records, %d bytes. Corrupt regions: %d.\n", r.Segments, r.Records, r.Bytes, len(r.Damage))
			}
			if len(r.Damage) > 0 {
				return &ExitError{1, errors.New("the store is damaged; restore the listed files from a backup")}
			}
			return nil
		}}))
	rebuild := flags(&cobra.Command{Use: "rebuild", Short: "Rebuild the index from the message log",
		Long: `Rebuilds the index from the message log. Mailboxes, UIDs, flags and expunges stay the
same, and no mail is sent again. The old index is kept as a backup. Stop Posthouse first.`, Args: usage(cobra.NoArgs),
		Example: `  posthouse store rebuild
  posthouse store rebuild --data /var/lib/posthouse`,
		RunE: func(c *cobra.Command, _ []string) error {
			dir, err := folder()
			if err != nil {
				return err
			}
			n, notes, err := offline.Rebuild(c.Context(), dir, func(done, total uint64) {
				fmt.Fprintf(a.Err, "\r%d of %d records", done, total)
			})
			fmt.Fprintln(a.Err)
			if err != nil {
				return storeError(err, dir)
			}
			for _, x := range notes {
				fmt.Fprintln(a.Err, printable(x))
			}
			fmt.Fprintf(a.Out, "Rebuilt the index up to record %d.\n", n)
			return nil
		}})
	compact := a.listing(flags(&cobra.Command{Use: "compact", Short: "Reclaim the disk space used by expunged and delivered mail",
		Long: `Reclaims the disk space used by permanently deleted mail and by mail that has left the
queue. A running office does this a little at a time, or at once after posthouse disk
reclaim. Deleted mail that users can still recover is kept.

Stop Posthouse first. The command saves two copies of the index, then rewrites the files
(segments) of the message log that contain obsolete data. It needs enough free space for
both copies and for the data that remains in one segment.`, Args: usage(cobra.NoArgs),
		Example: `  posthouse store compact
  posthouse store compact --data /var/lib/posthouse`,
		RunE: func(c *cobra.Command, _ []string) error {
			dir, err := folder()
			if err != nil {
				return err
			}
			t, err := offline.Compact(c.Context(), dir)
			if err != nil {
				return storeError(err, dir)
			}
			return a.report(t, "Rewrote %d segments. Size before: %s, after: %s.\n", t.Segments, mebibytes(t.Before), mebibytes(t.After))
		}}))
	c.AddCommand(verify, rebuild, compact)
	return c
}

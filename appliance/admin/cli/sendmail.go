package cli

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/config"
	"posthouse/appliance/mailflow/sendmail"
)

// sendmail is the command that programs on Unix call to send mail. Its options are
// those of other mail servers, so cobra does not read them.
func (a *app) sendmail() *cobra.Command {
	return &cobra.Command{Use: "sendmail [OPTION...] [RECIPIENT...]", Short: "Send a message from standard input (sendmail-compatible)",
		Long: `Reads a message, with or without a header, from standard input and submits it to Posthouse
on this machine. Scripts and cron jobs run this command as /usr/sbin/sendmail. It
supports the usual options:

  -t          read the recipients from the message header
  -f ADDRESS  set the sender (default: the Posthouse user with the same name as the
              Unix user, or else postmaster)
  -F NAME     set the sender's full name, if the message has no From field
  -bp         list the mail queue, like mailq

Other sendmail options are accepted and ignored. A recipient without a domain, such as
root, means the Posthouse user with that name, or postmaster if there is no such user.

Only root may name any sender. Another account may use the addresses of its own Posthouse
user, postmaster, addresses that belong to no one, and those of a device at 127.0.0.1.`,
		Example: "  posthouse sendmail anna@company.com < report.txt", DisableFlagParsing: true,
		RunE: func(c *cobra.Command, args []string) error {
			o, err := readSendmail(args)
			if err != nil {
				return err
			}
			a.socket, a.config = cmp.Or(o.socket, a.socket), cmp.Or(o.config, a.config)
			switch {
			case o.help:
				return c.Help()
			case o.mode == "p":
				queue, _, err := c.Root().Find([]string{"queue", "list"})
				if err != nil {
					return err
				}
				queue.SetContext(c.Context())
				return queue.RunE(queue, nil)
			case o.mode == "i" || o.queue: // there is no table of aliases to make, and the queue runs by itself
				return nil
			case o.mode != "" && o.mode != "m":
				return &ExitError{exUsage, fmt.Errorf("mode -b%s is not supported", o.mode)}
			case len(o.To) == 0 && !o.UseHeaderRecipients:
				return &ExitError{exUsage, errors.New("specify a recipient or use -t")}
			}
			return sendmail.Send(c.Context(), config.MailSocket(a.controlSocket()), o.Options, a.In)
		}}
}

// controlSocket returns the local node's socket, even if the caller may not read the configuration.
func (a *app) controlSocket() string {
	if s := cmp.Or(a.socket, os.Getenv("POSTHOUSE_SOCKET")); s != "" {
		return s
	}
	cfg, err := config.Load(a.config)
	if err != nil {
		cfg, _ = config.Parse("")
	}
	return cfg.ControlSocket
}

type sendmailOptions struct {
	sendmail.Options
	mode           string // of -b
	queue, help    bool
	socket, config string // those of every command
}

// sendmailValues are the options that are followed by a value, in the same word or
// in the next.
const sendmailValues = "ABCFLNORVXbefhopr"

func readSendmail(args []string) (o sendmailOptions, err error) {
	for len(args) > 0 {
		word := args[0]
		args = args[1:]
		if word == "--help" {
			o.help = true
			return o, nil
		}
		if word == "--" || len(word) < 2 || word[0] != '-' {
			if word != "--" {
				o.To = append(o.To, word)
			}
			o.To = append(o.To, args...)
			return o, nil
		}
		if name, value, given := strings.Cut(word, "="); name == "--socket" || name == "--config" || word == "-c" {
			if !given {
				if len(args) == 0 {
					return o, &ExitError{exUsage, fmt.Errorf("%s requires a value", word)}
				}
				value, args = args[0], args[1:]
			}
			if name == "--socket" {
				o.socket = value
			} else {
				o.config = value
			}
			continue
		}
		for word = word[1:]; word != ""; {
			letter := word[0]
			word = word[1:]
			value := ""
			if strings.IndexByte(sendmailValues, letter) >= 0 {
				if value, word = word, ""; value == "" {
					if len(args) == 0 {
						return o, &ExitError{exUsage, fmt.Errorf("-%c requires a value", letter)}
					}
					value, args = args[0], args[1:]
				}
			}
			switch letter {
			case 't':
				o.UseHeaderRecipients = true
			case 'f', 'r':
				o.From = &value
			case 'F':
				o.FullName = value
			case 'b':
				o.mode = value
			case 'q':
				o.queue, word = true, ""
			}
		}
	}
	return o, nil
}

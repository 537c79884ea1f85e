package sample

import (
	"context"
	"strings"
	"time"

	"posthouse/appliance/demo"
)

// imapClient has the few IMAP commands that loading needs.
type imapClient struct {
	*demo.IMAPConn
}

// dialIMAP signs in at the user's home office. The connection closes when ctx ends.
func (l *loader) dialIMAP(ctx context.Context, a account) (imapClient, error) {
	c, err := l.demo.DialIMAP(ctx, a.User)
	if err != nil {
		return imapClient{}, err
	}
	context.AfterFunc(ctx, func() { c.Close() })
	return imapClient{c}, nil
}

// ensureFolder creates a folder unless it exists.
func (c imapClient) ensureFolder(folder string) error {
	if _, err := c.Run(nil, "CREATE %q", folder); err != nil {
		return err
	}
	_, err := c.Run(nil, "SUBSCRIBE %q", folder)
	return err
}

// find returns the ID under which the webmail knows a message, or "" if the folder does not have it.
func (c imapClient) find(folder, messageID string) (string, error) {
	status, err := c.Run(nil, "EXAMINE %q", folder)
	if err != nil {
		return "", err
	}
	found, err := c.Run(nil, "UID SEARCH HEADER Message-ID %q", messageID)
	uid := numberAfter(found, "* SEARCH ")
	if uid == "" {
		return "", err
	}
	return numberAfter(status, "[UIDVALIDITY ") + "-" + uid, nil
}

func numberAfter(text, prefix string) string {
	_, rest, _ := strings.Cut(text, prefix)
	return strings.TrimSuffix(rest, strings.TrimLeft(rest, "0123456789"))
}

func (c imapClient) append(folder string, flags []string, received time.Time, content []byte) error {
	_, err := c.Run(content, "APPEND %q (%s) %q {%d}", folder, strings.Join(flags, " "), received.Format("02-Jan-2006 15:04:05 -0700"),
		len(content))
	return err
}

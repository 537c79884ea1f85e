package appliance

import (
	"errors"
	"maps"
	"math"
	"net/http"
	"path/filepath"
	"reflect"

	"golang.org/x/sys/unix"

	"posthouse/appliance/data/filetransfer"
	"posthouse/appliance/webapp/portal"
	"posthouse/mailstore/log"
	"posthouse/mesh/domain"
)

// filesPart imports users' data from files and exports it.
func filesPart(n *Node) (Part, error) {
	s, err := filetransfer.New(filetransfer.Deps{Company: n.company(), Offices: offices{n}, Store: store{n},
		Disk: n.env.Disk, Directory: filepath.Join(n.cfg.DataDir, "uploads"), Now: n.now, Log: n.logger("files"),
		ConserveMemory: n.env.ConserveMemory,
		Settings:       func(u *domain.User) (map[string]any, error) { return exportedSettings(n, u) },
		FreeBytes: func() int64 {
			var fs unix.Statfs_t
			if _, isReal := n.env.Disk.(log.Disk); !isReal || unix.Statfs(n.cfg.DataDir, &fs) != nil {
				return math.MaxInt64
			}
			return int64(fs.Bavail) * int64(fs.Bsize)
		}})
	if err != nil {
		return Part{}, err
	}
	return s.Part(func(pages map[string]portal.Page) map[string]http.Handler { return behind(n.userData.Portal(), pages) }), nil
}

// exportedSettings returns the mail settings that a user has made.
func exportedSettings(n *Node, u *domain.User) (map[string]any, error) {
	store := n.userData.Rules()
	general, generalErr := store.Get(u.Mailbox)
	rules, rulesErr := store.List(u.Mailbox)
	senders, sendersErr := store.Senders(u.Mailbox)
	signature, signatureErr := store.Signature(u.Mailbox)
	own, ownErr := n.userData.Signatures().Own(portal.User{ID: u.ID, Mailbox: u.Mailbox, Address: u.Address})
	signatures := map[string]map[string]string{}
	for address, s := range own {
		signatures[address] = map[string]string{"text": s.Text, "html": s.HTML}
	}
	settings := map[string]any{"rules": rules, "senders": senders, "signature": signature, "signatures": signatures,
		"forward_to": general.ForwardTo, "automatic_reply": general.Vacation}
	maps.DeleteFunc(settings, func(_ string, value any) bool { return reflect.ValueOf(value).Len() == 0 })
	return settings, errors.Join(generalErr, rulesErr, sendersErr, signatureErr, ownErr)
}

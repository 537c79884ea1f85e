package restore

import (
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mailstore/mime"
)

func TestARestoreEndsWhenTheOtherOfficeStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		defer there.Close()
		s, b, began := closeWhenIdle(here), make([]byte, 1), time.Now()
		go func() {
			for range 3 { // slow, but it goes on
				time.Sleep(silence - time.Second)
				there.Write([]byte("x"))
			}
		}()
		for range 3 {
			if _, err := s.Read(b); err != nil {
				t.Fatalf("after %v: %v", time.Since(began), err)
			}
		}
		began = time.Now()
		if _, err := s.Read(b); !errors.Is(err, io.ErrClosedPipe) || time.Since(began) != silence {
			t.Errorf("read after %v: %v", time.Since(began), err)
		}
	})
}

func TestWholeAddressSelectsOnlyItsMessages(t *testing.T) {
	e := &mime.Envelope{Subject: "New contract", From: []mime.Address{{Mailbox: "joanna", Host: "x.test"}}}
	for text, want := range map[string]bool{"": true, "new con": true, "anna": true, "joanna@x.test": true, "anna@x.test": false} {
		if about(e, text) != want {
			t.Errorf("%q: want %v", text, want)
		}
	}
}

func TestSenderIsSelectedByTheNameThatUsersSee(t *testing.T) {
	e := &mime.Envelope{}
	e.From, _ = mime.ParseAddresses([]byte("Horka, Jitka <jitka@x.test>, Support"), mime.MaxAddresses)
	for text, want := range map[string]bool{"horka, jitka": true, "jitka@x.test": true, "support": true, "domain": false} {
		if about(e, text) != want {
			t.Errorf("%q: want %v", text, want)
		}
	}
}

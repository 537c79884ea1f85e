package relaying

import (
	"errors"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// For a minute, the peer reads nothing but sends keep-alives. Then it stops sending too.
func TestReceivedBytesExtendTheWriteDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		defer there.Close()
		p := &progressConn{Conn: here}
		defer p.Close()
		go func() {
			for b := make([]byte, 1); ; {
				if _, err := p.Read(b); err != nil {
					return
				}
			}
		}()
		go func() {
			for range 30 {
				time.Sleep(2 * time.Second)
				if _, err := there.Write([]byte{0}); err != nil {
					return
				}
			}
		}()
		began := time.Now()
		p.SetWriteDeadline(began.Add(5 * time.Second))
		_, err := p.Write([]byte{0})
		if took := time.Since(began); !errors.Is(err, os.ErrDeadlineExceeded) || took != 65*time.Second {
			t.Errorf("it blocked for %v: %v", took, err)
		}
		here.Close()
		time.Sleep(2 * time.Second)
	})
}

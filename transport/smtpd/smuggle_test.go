package smtpd

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
)

// lineEnds are sequences that some mail server treats as a line ending.
var lineEnds = []string{"\r\n", "\n", "\r", "\r\r\n", "\n\r", "\r\n\r", "\n\n", "\x00\r\n", "\r\x00\n", "\r\n\x00", "\x00\n", "\n\x00"}

// TestSmuggling sends a message containing "." between every pair of line endings, followed by an attacker's commands,
// both in one write and byte by byte. The attacker's message must never be accepted.
func TestSmuggling(t *testing.T) {
	const evil = "MAIL FROM:<evil@here.test>\r\nRCPT TO:<joe@here.test>\r\nDATA\r\nevil\r\n.\r\n"
	n := 0
	for _, a := range lineEnds {
		for _, b := range lineEnds {
			if a == "\r\n" && strings.HasPrefix(b, "\r\n") {
				continue // this is the real end, so commands follow
			}
			n++
			for _, step := range []int{0, 1} {
				t.Run(fmt.Sprintf("DATA %q.%q by %d", a, b, step), func(t *testing.T) {
					talk(t, PortMX, nil, func(t *testing.T, g *rig, c *client) {
						c.ready()
						c.do("DATA", "354")
						if step > 0 {
							for _, x := range []byte("Subject: x\r\n\r\nfirst" + a + "." + b + evil) {
								if _, err := c.conn.Write([]byte{x}); err != nil {
									break
								}
								synctest.Wait()
							}
						} else {
							c.send("Subject: x\r\n\r\nfirst" + a + "." + b + evil)
						}
						synctest.Wait()
						checkTaken(t, g)
					})
				})
			}
			t.Run(fmt.Sprintf("BDAT %q.%q", a, b), func(t *testing.T) {
				talk(t, PortMX, nil, func(t *testing.T, g *rig, c *client) {
					c.ready()
					text := "Subject: x\r\n\r\nfirst" + a + "." + b + evil
					c.send(fmt.Sprintf("BDAT %d LAST\r\n%sVRFY next\r\n", len(text), text))
					if got := c.reply(); !strings.HasPrefix(got, "250 2.0.0 Queued") && !strings.HasPrefix(got, "550 5.6.") {
						t.Errorf("answer %q", got)
					}
					c.want("252", "the chunk: the next command seen is the next command sent")
					checkTaken(t, g)
				})
			})
		}
	}
	if n < 60 {
		t.Fatalf("only %d variants", n)
	}
}

// Bare LFs from a device are converted, but its message ends only where anyone else's would.
func TestBareLFFromDeviceIsConverted(t *testing.T) {
	const evil = "MAIL FROM:<evil@here.test>\r\nRCPT TO:<joe@here.test>\r\nDATA\r\nevil"
	for _, a := range lineEnds {
		for _, b := range lineEnds {
			if a == "\r\n" && strings.HasPrefix(b, "\r\n") {
				continue // this is the real end, so commands follow
			}
			text := "Subject: x\n\nfirst" + a + "." + b + evil
			for _, cmd := range []string{"DATA\r\n" + text + "\r\n.\r\n", fmt.Sprintf("BDAT %d\r\n%sBDAT 2 LAST\r\n\r\n", len(text), text)} {
				talk(t, PortMX, nil, func(t *testing.T, g *rig, c *client) {
					c.greet("scanner")
					c.do("MAIL FROM:<scanner@here.test>", "250")
					c.do("RCPT TO:<joe@here.test>", "250")
					c.send(cmd)
					synctest.Wait()
					checkTaken(t, g)
					if strings.ContainsAny(strings.ReplaceAll(text, "\r\n", ""), "\r\x00") {
						if len(g.accepted()) != 0 {
							t.Errorf("%q was taken", cmd)
						}
						return
					}
					want := strings.ReplaceAll(strings.ReplaceAll(text, "\r\n", "\n"), "\n", "\r\n") + "\r\n"
					if a == "\r\n" && cmd[0] == 'D' {
						want = strings.Replace(want, "first\r\n.", "first\r\n", 1) // dot-stuffing removes the leading dot
					}
					if m := g.accepted(); len(m) != 1 || m[0].body != want {
						t.Errorf("%q became %+v", cmd, m)
					}
				})
			}
		}
	}
}

// TestCRLFReaderInPieces reads a message with various sizes of both buffers.
func TestCRLFReaderInPieces(t *testing.T) {
	const text, want = "\na\r\n\n\nb\nc\r\n\r\nd\n", "\r\na\r\n\r\n\r\nb\r\nc\r\n\r\nd\r\n"
	for size := 1; size < 30; size++ {
		for _, from := range []io.Reader{strings.NewReader(text), iotest.OneByteReader(strings.NewReader(text)),
			iotest.DataErrReader(strings.NewReader(text))} {
			m := crlfReader{from: from}
			var got []byte
			var err error
			for p := make([]byte, size); err == nil; {
				var n int
				n, err = m.Read(p)
				got = append(got, p[:n]...)
			}
			if string(got) != want || err != io.EOF {
				t.Fatalf("buffer of %d: %q %v", size, got, err)
			}
		}
	}
}

func checkTaken(t *testing.T, g *rig) {
	t.Helper()
	m := g.accepted()
	if len(m) > 1 {
		t.Fatalf("%d messages taken", len(m))
	}
	for _, x := range m {
		if strings.HasPrefix(x.env.From, "evil") {
			t.Fatalf("smuggled: %q", x.body)
		}
		if s := strings.ReplaceAll(x.body, "\r\n", ""); strings.ContainsAny(s, "\r\n\x00") {
			t.Fatalf("taken with a bare CR, LF or NUL: %q", x.body)
		}
	}
}

// TestTextSplitAnywhere reads one message with the input split at every byte, and with various read buffer sizes.
func TestTextSplitAnywhere(t *testing.T) {
	const wire = "a: b\r\n\r\n..x\r\n.y\r\n...\r\n\r\nend of it\r\n.\r\nQUIT\r\n"
	const want = "a: b\r\n\r\n.x\r\ny\r\n..\r\n\r\nend of it\r\n"
	for split := 1; split < len(wire); split++ {
		talk(t, PortMX, nil, func(t *testing.T, g *rig, c *client) {
			c.ready()
			c.do("DATA", "354")
			c.send(wire[:split])
			synctest.Wait()
			c.send(wire[split:])
			c.want("250 2.0.0 Queued", "text")
			c.want("221", "QUIT")
			if m := g.accepted(); len(m) != 1 || m[0].body != want {
				t.Fatalf("split at %d: %v", split, m)
			}
		})
	}
	for size := 1; size < 12; size++ {
		d := dotText{text: text{w: &wireOf(wire, 3).wire, limit: 1000}}
		var got []byte
		var err error
		for p := make([]byte, size); err == nil; {
			var n int
			n, err = d.Read(p)
			got = append(got, p[:n]...)
		}
		if string(got) != want || err.Error() != "EOF" {
			t.Fatalf("buffer of %d: %q %v", size, got, err)
		}
	}
}

// TestPipeliningSplitAnywhere pipelines a whole session, split in two at every byte. The replies must be identical.
func TestPipeliningSplitAnywhere(t *testing.T) {
	const all = "EHLO client.test\r\nMAIL FROM:<a@b.test>\r\nRCPT TO:<joe@here.test>\r\nRCPT TO:<nobody@here.test>\r\nBDAT " +
		"4\r\n\r\n\r\nBDAT 3 LAST\r\nx\r\nNOOP\r\nQUIT\r\n"
	var first string
	for split := 0; split < len(all); split++ {
		talk(t, PortMX, nil, func(t *testing.T, g *rig, c *client) {
			c.send(all[:split])
			synctest.Wait()
			c.send(all[split:])
			var got strings.Builder
			for {
				r := c.reply()
				got.WriteString(r + "\n")
				if strings.HasSuffix(r, "EOF") {
					break
				}
			}
			if split == 0 {
				first = got.String()
				if !strings.Contains(first, "Queued") || !strings.Contains(first, "221") {
					t.Fatal(first)
				}
			}
			if got.String() != first || len(g.accepted()) != 1 || g.accepted()[0].body != "\r\n\r\nx\r\n" {
				t.Fatalf("split at %d:\n%s\nwant\n%s", split, got.String(), first)
			}
		})
	}
}

// See RFC 2920 section 3.2.
func TestOneWriteForAPipelinedGroup(t *testing.T) {
	talk(t, PortMX, nil, func(t *testing.T, g *rig, c *client) {
		c.want("220", "")
		c.send("HELO x\r\nMAIL FROM:<a@b.test>\r\nRCPT TO:<joe@here.test>\r\nDATA\r\n")
		synctest.Wait()
		b := make([]byte, 4096)
		n, _ := c.r.Read(b)
		if got := strings.Count(string(b[:n]), "\r\n"); got != 4 {
			t.Fatalf("%d replies at once: %q", got, b[:n])
		}
	})
}

// Plaintext commands sent with or after STARTTLS never take effect, wherever the packets are split.
func TestSTARTTLSInjection(t *testing.T) {
	const flight = "EHLO client.test\r\nSTARTTLS\r\nMAIL FROM:<evil@b.test>\r\nRCPT TO:<joe@here.test>\r\nDATA\r\nevil\r\n.\r\n"
	for split := 0; split < len(flight); split++ {
		talk(t, PortMX, nil, func(t *testing.T, g *rig, c *client) {
			c.send(flight[:split])
			synctest.Wait()
			if split < len(flight) {
				c.conn.Write([]byte(flight[split:]))
			}
			synctest.Wait()
			var all string
			for !strings.HasSuffix(all, "EOF") {
				all += c.reply()
			}
			if len(g.accepted()) != 0 || g.partial != 0 || strings.Contains(all, "250 2.1.0") || strings.Contains(all, "354") {
				t.Fatalf("split at %d: %q", split, all)
			}
		})
	}
}

// The victim's own handshake follows the commands that the attacker injected.
func TestSTARTTLSInjectionWithHandshake(t *testing.T) {
	talk(t, PortMX, nil, func(t *testing.T, g *rig, c *client) {
		c.greet("client.test")
		c.send("STARTTLS\r\nEHLO evil\r\nMAIL FROM:<evil@b.test>\r\n")
		c.want("501 5.5.4", "injection")
		c.want("EOF", "injection")
	})
}

// No state from the plaintext phase, such as the HELO name, survives STARTTLS.
func TestSTARTTLSForgetsEverything(t *testing.T) {
	talk(t, PortMX, nil, func(t *testing.T, g *rig, c *client) {
		c.greet("liar.test")
		c.do("STARTTLS", "220")
		c.startTLS()
		c.do("RCPT TO:<joe@here.test>", "503")
		c.do("MAIL FROM:<a@b.test>", "503")
		c.do("EHLO honest.test", "250")
		c.do("MAIL FROM:<a@b.test>", "250")
		c.do("RCPT TO:<joe@here.test>", "250")
		c.do("DATA", "354")
		c.do("x: y\r\n.", "250")
		if e := g.accepted()[0].env; e.Helo != "honest.test" || e.TLS != "TLS1.3 TLS_AES_128_GCM_SHA256" {
			t.Fatalf("%+v", e)
		}
	})
}

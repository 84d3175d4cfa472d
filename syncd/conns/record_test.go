package conns

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var compareAddr = cmp.Comparer(func(a, b netip.AddrPort) bool { return a == b })

func TestRecord(t *testing.T) {
	shifted := tcp(1, serverA)
	shifted.Flags = InSeq | OutSeq
	shifted.In, shifted.Out = Sequence{1, 2, 3}, Sequence{4, 5, 6}
	six := Connection{
		Protocol: 17, Flags: Route | NoOutput | Inactive, Timeout: 300, Left: 300, Mark: 7,
		Client: netip.MustParseAddrPort("[2001:db8::1]:5060"), Virtual: netip.MustParseAddrPort("[2001:db8::2]:5060"), Server: netip.MustParseAddrPort("[2001:db8::3]:5060"),
	}
	sip := template(1, serverA)
	sip.Engine, sip.Data = "sip", []byte("call")
	for _, tt := range []struct {
		name string
		c    Connection
		want string // hexadecimal, with a space between the parts
	}{
		{"IPv4", tcp(1, serverA), "00 06 0024 00000083 0001 0fa0 0050 0050 00000000 00000320 0a000001 c0000201 0a010001"},
		{"sequence numbers", shifted, "00 06 003e 00000600 0001 0fa0 0050 0050 00000000 00000320 0a000001 c0000201 0a010001" +
			"01 18 00000001 00000002 00000003 00000004 00000005 00000006 0000"},
		{"template", sip, "00 06 0035 00001183 0000 0000 0050 0050 00000000 0000012c 0a000001 c0000201 0a010001" +
			"02 04 63616c6c 03 03 736970 7f 04 00000064 000000"},
		{"IPv6", six, "01 11 0048 00000183 0000 13c4 13c4 13c4 00000007 0000012c" +
			"20010db8000000000000000000000001 20010db8000000000000000000000002 20010db8000000000000000000000003"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b := appendRecord(nil, &tt.c)
			if have, want := hex.EncodeToString(b), strings.ReplaceAll(tt.want, " ", ""); have != want {
				t.Errorf("have %s\nwant %s", have, want)
			}
			r, rest, err := nextRecord(b)
			if err != nil || len(rest) != 0 {
				t.Fatalf("%d bytes are left, %v", len(rest), err)
			}
			want := tt.c
			if want.Flags&Template == 0 {
				want.Timeout = want.Left
			}
			if diff := cmp.Diff(want, decode(r), compareAddr); diff != "" {
				t.Errorf("-want +have\n%s", diff)
			}
		})
	}
	for name, change := range map[string]func(*Connection){
		"one packet":             func(c *Connection) { c.Flags |= OnePacket },
		"server of another kind": func(c *Connection) { c.Server = six.Server },
		"long data":              func(c *Connection) { c.Data = make([]byte, maxData+1) },
	} {
		c := tcp(1, serverA)
		change(&c)
		if b := appendRecord(nil, &c); len(b) > 0 {
			t.Errorf("%s: got record %x, which the protocol does not allow", name, b)
		}
	}
}

func FuzzRecord(f *testing.F) {
	for _, c := range []Connection{tcp(1, serverA), template(2, serverB)} {
		f.Add(appendRecord(nil, &c))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		r, rest, err := nextRecord(b)
		if err != nil {
			if !errors.Is(err, errRecord) {
				t.Errorf("%v does not match errRecord", err)
			}
			return
		}
		if len(rest) >= len(b) {
			t.Error("no progress")
		}
		r.left()
		r.key()
		c := decode(r)
		if again := appendRecord(nil, &c); len(again) > maxRecord {
			t.Errorf("a record of %d bytes", len(again))
		}
	})
}

func TestMessages(t *testing.T) {
	k := newKernel(t)
	m := messages{id: 7, limit: MaxMessage, send: k.Send}
	const count = 600
	for n := range count {
		c := tcp(n, serverA)
		if n%10 == 0 {
			c = template(n, serverA)
		}
		r, _, err := nextRecord(appendRecord(nil, &c))
		if err == nil {
			err = m.add(r)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := m.flush(); err != nil {
		t.Fatal(err)
	}
	if len(k.entries) != count || k.sent != 3 {
		t.Errorf("%d entries in %d messages, want %d in 3", len(k.entries), k.sent, count)
	}
}

// TestCapturedMessages reads messages sent by the Linux 6.1 master daemon, and re-encodes them
// byte for byte.
func TestCapturedMessages(t *testing.T) {
	text, err := os.ReadFile("testdata/master-6.1.hex")
	if err != nil {
		t.Fatal(err)
	}
	entries := map[string]bool{}
	for line := range strings.FieldsSeq(string(text)) {
		captured, err := hex.DecodeString(line)
		if err != nil {
			t.Fatal(err)
		}
		var written []byte
		m := newMessages(backup, func(message []byte) error { written = append(written, message...); return nil })
		s := snapshot{records: captured[messageHeader:]}
		err = s.each(func(_ int, r record) error {
			c := decode(r)
			entries[fmt.Sprintf("%s %s template=%t", c.Virtual, c.Server, r.template())] = true
			again := appendRecord(nil, &c)[:len(r)] // without optionLeft, which the kernel does not send
			binary.BigEndian.PutUint16(again[2:], uint16(len(again)))
			return m.add(again)
		})
		if err := errors.Join(err, m.flush()); err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(written, captured) {
			t.Errorf("written  %x\ncaptured %x", written, captured)
		}
	}
	want := map[string]bool{
		"10.9.0.100:53 10.9.0.21:53 template=false":     true,
		"10.9.0.100:53 10.9.0.21:53 template=true":      true,
		"[fd09::100]:53 [fd09::21]:5353 template=false": true,
		"10.9.0.100:80 10.9.0.11:8080 template=false":   true,
	}
	if diff := cmp.Diff(want, entries); diff != "" {
		t.Errorf("-want +have\n%s", diff)
	}
}

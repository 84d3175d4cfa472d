package conns

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// parsed returns what the parser of the lister reads in text, in the form of ipvs.ParseConnection.
func parsed(text string, origins bool) (c ipvs.Connection, local bool, err error) {
	var l line
	if err := l.parse([]byte(text), origins); err != nil {
		return c, false, err
	}
	virtual, server, state, err := parseTarget(l.target)
	return ipvs.Connection{
		Protocol: strings.TrimSpace(string(l.protocol)), Client: l.client, Virtual: virtual, Server: server, State: string(state),
		Expires: ipvs.Seconds(l.left), Engine: string(l.engine), Data: string(l.data),
	}, l.local, err
}

// FuzzLine: the lister reads no text differently from ipvs.ParseConnection, which is more lenient.
func FuzzLine(f *testing.F) {
	for text := range strings.SplitSeq(list, "\n") {
		f.Add(text)
		f.Add(strings.Replace(text, "A", "G", 1))
		f.Add(strings.Replace(text, ":0db8:", "-0db8:", 1))
		f.Add(strings.Replace(text, ":0db8:", ":0dg8:", 1))
		f.Add(strings.Replace(text, " 0050 ", " 00500", 1))
		f.Add(text[:len(text)/2])
		f.Add(text + "x")
	}

	f.Fuzz(func(t *testing.T, text string) {
		got, _, err := parsed(text, false)
		if oddNames := len(strings.Fields(got.Protocol)) != 1 || len(strings.Fields(got.State)) != 1; err != nil || oddNames {
			return
		}

		want, err := ipvs.ParseConnection(text)
		if err != nil && strings.Contains(err.Error(), "out of range") { // no kernel has a time of more than 64 bits
			return
		}
		if got != want || err != nil {
			t.Errorf("%q: %+v, want %+v, %v", text, got, want, err)
		}
	})
}

// FuzzKernelLine: the lister reads whatever a kernel can write, in both files, as ipvs.ParseConnection does.
func FuzzKernelLine(f *testing.F) {
	f.Add([]byte("\x0a\x09\x00\x33"), uint8(0), uint64(0xa0c4_0050_0050), uint8(1), uint64(899), "")
	f.Add([]byte("\x20\x01\x0d\xb8 and more than 16 bytes"), uint8(7), uint64(0x13c4_13c4_ffff), uint8(11), uint64(300), "call 1")
	f.Add([]byte("\xff"), uint8(4), uint64(0), uint8(21), uint64(184467440737095516), "LOCAL 7")
	f.Add([]byte{}, uint8(3), uint64(1), uint8(3), uint64(1<<32-1), "\t")

	f.Fuzz(func(t *testing.T, addresses []byte, sixes uint8, ports uint64, number uint8, left uint64, data string) {
		var all [3 * 16]byte
		copy(all[:], addresses)
		text := fmt.Sprintf("%-3s", []string{"TCP", "UDP", "SCTP", "IP", "IP_99"}[number%5])
		for i := range 3 {
			address := fmt.Sprintf("%X", all[16*i:][:4])
			if sixes>>i&1 != 0 {
				address = netip.AddrFrom16([16]byte(all[16*i:])).StringExpanded()
			}
			text += fmt.Sprintf(" %s %04X", address, uint16(ports>>(32-16*i)))
		}
		text += fmt.Sprintf(" %-11s", sctpStates[int(number)%len(sctpStates)].name)

		check := func(text, plain string, origins, local bool) {
			want, err := ipvs.ParseConnection(plain)
			if err != nil {
				t.Fatal(err)
			}
			if got, isLocal, err := parsed(text, origins); got != want || isLocal != local || err != nil {
				t.Errorf("%q: %+v, local: %t, %v; want %+v", text, got, isLocal, err, want)
			}
		}
		plain := fmt.Sprintf("%s %7d", text, left)
		check(plain, plain, false, false)
		check(plain+" sip "+data, plain+" sip "+data, false, false)
		check(fmt.Sprintf("%s %-6s %7d", text, "LOCAL", left), plain, true, true)
		check(fmt.Sprintf("%s %-6s %7d", text, "SYNC", left), plain, true, false)
	})
}

// TestKindsMixNothingUp: an entry is the same after lines that are almost like its own.
func TestKindsMixNothingUp(t *testing.T) {
	server := []ipvs.Destination{{Addr: netip.MustParseAddrPort("10.9.0.21:80"), Forward: ipvs.DRoute, Weight: 1}}
	table := ipvs.TableOf(ipvs.Service{Key: ipvs.ServiceMarked(ipvs.IPv4, 7), Destinations: server})
	const header = "Pro FromIP   FPrt ToIP     TPrt DestIP   DPrt State       Origin Expires\n"
	lines := []string{
		"TCP 0A090033 A0C4 0A090064 0050 0A090015 0050 ESTABLISHED LOCAL      899\n",
		"TCP 0A090034 A0C5 0A090064 0050 0A090015 0050 ESTABLISHED SYNC        12\n",
		"TCP 0A090035 A0C5 0A090064 0050 0A090015 0050 ESTABLISHED SYNC        12\n",
		"TCP 0A090033 0000 0A090064 0050 0A090015 0050 ESTABLISHED SYNC        12\n",
		"SCTP 0A090033 A0C4 0A090064 0050 0A090015 0050 ESTABLISHED SYNC        12\n",
		"TCP 2001:0db8:0000:0000:0000:0000:0000:0051 A0C4 0A090064 0050 0A090015 0050 ESTABLISHED SYNC        12\n",
		"TCP 0A090033 A0C6 0A090064 0050 0A090015 0050 FIN_WAIT    SYNC        12\n",
	}
	older := identity{6, netip.MustParseAddrPort("10.9.0.52:41157"), netip.MustParseAddrPort("10.9.0.100:80"), 0}
	read := func(lines ...string) (all []Connection) {
		l := newLister(table)
		l.doubts.older = map[identity]bool{older: true}
		err := l.each([]byte(header+strings.Join(lines, "")), func(c *Connection) error {
			all = append(all, *c)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return all
	}

	var alone []Connection
	for _, text := range lines {
		alone = append(alone, read(text)...)
	}
	if diff := cmp.Diff(alone, read(lines...), compareAddr, cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("-alone +together\n%s", diff)
	}
	if alone[0].Guessed || !alone[1].Guessed {
		t.Errorf("only the second entry is in doubt: %+v", alone[:2])
	}
}

// TestListerAllocatesByKind: more lines of one kind cost no more memory.
func TestListerAllocatesByKind(t *testing.T) {
	allocations := func(times int) float64 {
		text := "\n" + strings.Repeat("TCP 0A090033 A0C4 0A090064 0050 0A090015 0050 ESTABLISHED     899\n"+
			"UDP 2001:0db8:0000:0000:0000:0000:0000:0051 13C4 2001:0db8:0000:0000:0000:0000:0000:0100 13C4 0A090015 13C4 UDP             300\n", times)
		return testing.AllocsPerRun(5, func() {
			if err := newLister(ipvs.Table{}).each([]byte(text), func(*Connection) error { return nil }); err != nil {
				t.Fatal(err)
			}
		})
	}
	if few, many := allocations(1), allocations(1000); many > few {
		t.Errorf("%v allocations for 2 lines, and %v for 2,000", few, many)
	}
}

package track

import (
	"math"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
	"github.com/ipvs-ha/ipvs-ha/internal/text/textfile"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// lookOnce returns the fault of o, or the reason why it is unknown.
func lookOnce(t *testing.T, o Object) string {
	t.Helper()
	o.Check.Timeout = ipvs.Duration(time.Minute)
	tracker := New(Config{Objects: []Object{o}})
	l := newLooker(o, notify.NewPing())
	defer l.close()
	problem, err := tracker.lookAt(t.Context(), tracker.entries[0], l)
	if err != nil {
		return "unknown: " + err.Error()
	}
	return problem
}

func TestMatchAndCountProcesses(t *testing.T) {
	path := program(t, "zq-cache-server")
	launch(t, path)
	launch(t, path)
	for _, c := range []struct {
		o    Object
		want string
	}{
		{Object{Process: "zq-cache"}, "no process zq-cache runs"},
		{Object{Process: "zq-cache", Match: "pattern"}, ""},
		{Object{Process: "zq-cache-server 600", Match: "pattern"}, "no process zq-cache-server 600 runs"},
		{Object{Process: "/zq-cache-server 600$", Match: "command_line"}, ""},
		{Object{Process: "/zq-cache-server 7", Match: "command_line"}, "no process /zq-cache-server 7 runs"},
		{Object{Process: "zq-cache-server", Counted: true, Min: 2, Max: 2}, ""},
		{Object{Process: "zq-cache-server", Counted: true, Min: 3, Max: math.MaxInt32}, "the number of processes zq-cache-server is 2, want at least 3"},
		{Object{Process: "zq-cache-server", Invert: true}, "process zq-cache-server passes, and is tracked with invert: true"},
		{Object{Process: "zq-cache", Invert: true}, ""},
		{Object{Process: "(", Match: "pattern", Invert: true}, "unknown: error parsing regexp: missing closing ): `(`"},
	} {
		if got := lookOnce(t, c.o); got != c.want {
			t.Errorf("%+v: %q, want %q", c.o, got, c.want)
		}
	}
}

func TestNumberInFile(t *testing.T) {
	o := Object{File: filepath.Join(t.TempDir(), "n"), Counted: true, Min: math.MinInt32}
	if got := lookOnce(t, o); got != "" {
		t.Errorf("missing file: %q", got)
	}
	for text, want := range map[string]string{
		"": "", "0\n": "", "-4": "",
		" 7 down\n":   "the number in " + o.File + " is 7, want at most 0",
		"\ufeff7\r\n": "the number in " + o.File + " is 7, want at most 0",
		"0\n\x00":     "",
		"7\x00\n\x00": "unknown: it " + textfile.ErrBinary.Error(),
		"down":        "unknown: it does not begin with a whole number",
	} {
		if err := os.WriteFile(o.File, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := lookOnce(t, o); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
	o.File = filepath.Dir(o.File)
	if got := lookOnce(t, o); got != "unknown: it is not a regular file" {
		t.Errorf("directory: %q", got)
	}
}

// TestInvertedProbeCounts checks that fall counts the probes that pass.
func TestInvertedProbeCounts(t *testing.T) {
	address := (&net.TCPAddr{IP: net.IP{127, 0, 0, 1}, Port: 1}).AddrPort()
	tracker := New(Config{Objects: []Object{{Invert: true, Address: address, Check: ipvs.Check{TCP: &ipvs.TCPCheck{}, Rise: 2, Fall: 5}}}})
	_, work := newProber(tracker.probes, tracker.entries[0].Object)
	if c := work.Checks[0]; c.Rise != 5 || c.Fall != 2 || c.Retry != c.Interval || !work.Undamped[work.Targets[0]] {
		t.Errorf("%+v, undamped: %v", c, work.Undamped)
	}
}

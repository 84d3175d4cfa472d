package hooks

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/events"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// fifoReader opens a FIFO, and returns a function that returns its new lines two seconds later.
func fifoReader(t *testing.T, path string) func() []string {
	t.Helper()
	time.Sleep(time.Second)
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(fd) })
	return func() []string {
		time.Sleep(2 * time.Second)
		buffer := make([]byte, 1<<20)
		n, _ := unix.Read(fd, buffer)
		return strings.FieldsFunc(string(buffer[:max(n, 0)]), func(r rune) bool { return r == '\n' })
	}
}

func (h *hookHost) addFIFO() string {
	path := filepath.Join(h.cfg.DataDir, "fifo")
	h.cfg.Hooks.FIFOs = []configs.FIFO{{
		Path: path, Instances: []configs.Instance{{Name: "VI 1", Priority: 150}, {Name: "G", Group: true}},
		Servers: &configs.HealthHook{Assume: "up"}, Services: &configs.HealthHook{Assume: "down", DownAtStop: true},
	}}
	return path
}

func TestFIFO(t *testing.T) {
	withHost(t, func(t *testing.T, h *hookHost) {
		path := h.addFIFO()
		h.start()
		read := fifoReader(t, path)
		expect := func(want ...string) {
			t.Helper()
			if got := read(); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
				t.Errorf("%q, want %q", got, want)
			}
		}
		expect(`INSTANCE "VI 1" BACKUP 150`, `GROUP "G" BACKUP 0`, "VS [10.9.0.100]:tcp:80 UP")
		h.add(events.Active, "")
		h.servers.fail(1)
		expect(`INSTANCE "VI 1" MASTER 150`, `GROUP "G" MASTER 0`, "RS [10.8.0.1]:tcp:80 [10.9.0.100]:tcp:80 DOWN")
		h.lacks.Store("eth1")
		h.add(events.Standby, "")
		expect(`INSTANCE "VI 1" FAULT 150`, `GROUP "G" FAULT 0`)
		h.stop()
		expect(`INSTANCE "VI 1" STOP 150`, `GROUP "G" STOP 0`, "VS [10.9.0.100]:tcp:80 DOWN")
		if _, err := os.Stat(path); err == nil {
			t.Error("the FIFO is still there")
		}
	})
}

func TestFullFIFO(t *testing.T) {
	withHost(t, func(t *testing.T, h *hookHost) {
		path := h.addFIFO()
		h.servers.have(5000)
		h.servers.fail(4999)
		h.start()
		defer h.stop()
		time.Sleep(maxFull + time.Second)
		h.shows("is full")
		h.add(events.Active, "")
		h.servers.fail(1)
		read, last := fifoReader(t, path), map[string]string{}
		for lines := read(); len(lines) > 0; lines = read() {
			for _, line := range lines {
				words := strings.Fields(line)
				last[words[1]] = line
			}
		}
		down := 0
		for _, line := range last {
			down += strings.Count(line, "DOWN")
		}
		if down != 1 || last[`"G"`] != `GROUP "G" MASTER 0` {
			t.Errorf("the reader takes %d servers to be down, and has %q", down, last[`"G"`])
		}
		h.shows("")
	})
}

func TestFIFOLeavesOtherFilesAlone(t *testing.T) {
	withHost(t, func(t *testing.T, h *hookHost) {
		path := h.addFIFO()
		if err := os.WriteFile(path, []byte("mine"), 0o600); err != nil {
			t.Fatal(err)
		}
		h.start()
		defer h.stop()
		time.Sleep(time.Second)
		h.shows("is not a FIFO")
		if data, _ := os.ReadFile(path); string(data) != "mine" {
			t.Errorf("the file has %q", data)
		}
		for range 2 { // a new FIFO is told everything
			os.Remove(path)
			if got := fifoReader(t, path)(); len(got) != 3 {
				t.Errorf("after its removal: %q", got)
			}
		}
		h.shows("")
	})
}

func TestLineOfAList(t *testing.T) {
	list, _ := ipvs.ParseServiceKey("tcp+udp://[2001:db8::100]:53,7000-7009")
	var c change
	c.service, c.server = list, netip.MustParseAddrPort("[2001:db8::21]:0")
	if want := "RS [2001:db8::21]:tcp+udp:0 [2001:db8::100]:tcp+udp:53,7000-7009 DOWN"; c.line() != want {
		t.Errorf("%s, want %s", c.line(), want)
	}
}

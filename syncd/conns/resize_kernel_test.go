package conns_test

import (
	"bytes"
	"io/fs"
	"math"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/host"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
	"github.com/ipvs-ha/ipvs-ha/syncd/conns"
)

const (
	procNet  = "/proc/thread-self/net"
	listName = "ip_vs_conn"
)

// resizable reports whether the kernel resizes its connection table.
func resizable() bool { return host.Linux().AtLeast(7, 1) }

func needResizable(t *testing.T) {
	t.Helper()
	testenv.Need(t, testenv.IPVS, testenv.EachKernel)
	if !resizable() {
		testenv.Skip(t, "needs Linux 7.1, as in make kernel KERNEL=newest")
	}
}

func setLoadFactor(t *testing.T, factor string) {
	t.Helper()
	if err := os.WriteFile("/proc/sys/net/ipv4/vs/conn_lfactor", []byte(factor), 0); err != nil {
		t.Fatal(err)
	}
}

// resize sets the kernel's load factor, and waits until its table has another size.
func resize(t *testing.T, factor string) {
	t.Helper()
	size := func() string {
		services, err := os.ReadFile(procNet + "/ip_vs")
		if err != nil {
			t.Fatal(err)
		}
		header, _, _ := strings.Cut(string(services), "\n")
		return header
	}
	before := size()
	setLoadFactor(t, factor)
	for began := time.Now(); size() == before; time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatalf("no resize with the load factor %s: %s", factor, before)
		}
	}
	t.Logf("from %s to %s", before, size())
}

// interrupted is procNet. It is called after each read of the list of connections.
type interrupted func()

func (i interrupted) Open(name string) (fs.File, error) {
	f, err := os.DirFS(procNet).Open(name)
	if err != nil || name != listName {
		return f, err
	}
	return interruptedFile{f, i}, nil
}

type interruptedFile struct {
	fs.File
	afterRead func()
}

func (f interruptedFile) Read(b []byte) (int, error) {
	defer f.afterRead()
	return f.File.Read(b)
}

// TestKernelResize lets the table grow, and then shrink, after the first page of its list has been read.
func TestKernelResize(t *testing.T) {
	needResizable(t)
	const connections = 500
	const smallTable, largeTable = "8", "-8"
	_, services := kinds()
	d := enter(t, services[0])
	// With the default, the table could reach its largest size before the first read.
	setLoadFactor(t, smallTable)
	teach(t, d, many(connections))
	for _, factor := range []string{largeTable, smallTable} {
		net := interrupted(sync.OnceFunc(func() { resize(t, factor) }))
		list, err := conns.ReadList(t.Context(), net, listName, math.MaxInt64, nil)
		if err != nil {
			t.Fatal(err)
		}
		lines := bytes.Split(bytes.TrimSpace(list.Bytes()), []byte("\n"))[1:]
		clients := map[string]bool{}
		for _, line := range lines {
			clients[string(bytes.Fields(line)[1])] = true
		}
		if len(lines) != connections || len(clients) != connections {
			t.Errorf("load factor %s: %d lines with %d clients, want %d", factor, len(lines), len(clients), connections)
		}
	}
}

// TestKernelResizableWithoutBPF: two marks with the same server call for the BPF program, which cannot read a resizable table.
func TestKernelResizableWithoutBPF(t *testing.T) {
	needResizable(t)
	_, services := kinds()
	first, second := services[3], services[3]
	second.Key.FWMark++
	teach(t, enter(t, first, second), many(10))
	written := ipvs.TableOf(first, second)
	table := conns.NewTable(conns.Auto, func() ipvs.Table { return written })
	defer table.Close()
	if n, err := count(t, table); n != 10 || err != nil {
		t.Errorf("%d connections, %v", n, err)
	}
	source, why := table.Source()
	t.Log(why)
	if source != "proc" || why == nil {
		t.Errorf("the source is %s, want proc and a reason", source)
	}
}

package conns

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/notify"
)

// Since Linux 7.1, the kernel resizes its connection table. Its list then leaves out the entries that are in the
// new table already, and may end early, without an error (ip_vs_conn_array in net/netfilter/ipvs/ip_vs_conn.c).
const (
	resizableFile = "ip_vs_status" // exists on those kernels, but only root may read it
	servicesFile  = "ip_vs"

	// readSize takes all that the kernel gives at once, which is a page. Each further read finds its place by counting
	// the entries of all network namespaces, and skips as many as have expired meanwhile.
	readSize = 64 << 10

	// maxBuffered is the most of a list that is kept in memory, in bytes: about 450,000 entries over IPv4.
	maxBuffered = 32 << 20

	listAttempts = 5
	// resizePause follows the first incomplete list. Each further pause is four times as long.
	resizePause = 10 * time.Millisecond
)

// Comparisons reuse their buffers. New ones would make an idle agent collect garbage several times as often.
var (
	listReaders = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, readSize) }}
	readBuffers = sync.Pool{New: func() any { return new([readSize]byte) }}
)

// lastListSize is the size of the last list that was kept in memory. A buffer that grows from nothing costs as much as the parser.
var lastListSize atomic.Int64

// readList returns the kernel's list of connections with that name from net, a directory such as /proc/net. It reads the list again
// if a resize may have cut it short. If the kernel needs more CPU time than limit for one list, the error is
// ErrTooLarge.
//
// Of a list that exceeds maxBuffered, it returns only the last part. early gets the others, each with the header line. Such a list
// is not read again.
func readList(ctx context.Context, net fs.FS, name string, limit time.Duration, early func([]byte) error) (*bytes.Buffer, error) {
	runtime.LockOSThread() // patient counts the time of one thread
	defer runtime.UnlockOSThread()
	var lines bytes.Buffer
	lines.Grow(min(int(lastListSize.Load())*9/8+bytes.MinRead, maxBuffered))
	defer func() { lastListSize.Store(int64(lines.Len())) }()

	passed := 0 // entries that early has got
	read := func() error {
		f, err := net.Open(name)
		if err != nil {
			return fmt.Errorf("list the kernel's connections: %w", err)
		}
		defer f.Close()
		lines.Reset()
		from := listReaders.Get().(*bufio.Reader)
		defer listReaders.Put(from)
		var list io.Reader = f
		if rescans := limit != unlimited; rescans {
			list = &pages{Reader: f}
		}
		from.Reset(&patient{ctx, list, limit})
		for {
			room := int64(maxBuffered - bytes.MinRead - lines.Len()) // ReadFrom doubles a buffer that is fuller
			if n, err := lines.ReadFrom(io.LimitReader(from, room)); err != nil || n < room {
				return err
			}
			b := lines.Bytes()
			header, whole := bytes.IndexByte(b, '\n')+1, bytes.LastIndexByte(b, '\n')+1
			if header == whole {
				return fmt.Errorf("list the kernel's connections: %w", bufio.ErrTooLong)
			}
			passed += bytes.Count(b[header:], []byte("\n"))
			if err := early(b[:whole]); err != nil {
				return err
			}
			lines.Truncate(header + copy(b[header:], b[whole:]))
		}
	}
	if _, err := fs.Stat(net, resizableFile); errors.Is(err, fs.ErrNotExist) {
		return &lines, read()
	}
	for attempt, pause := 1, resizePause; ; attempt, pause = attempt+1, 4*pause {
		before, err := takeCensus(net)
		if err != nil {
			return nil, err
		}
		if err := read(); err != nil {
			return nil, err
		}
		after, err := takeCensus(net)
		if err != nil {
			return nil, err
		}
		doubt := doubtList(passed+max(bytes.Count(lines.Bytes(), []byte("\n"))-1, 0), before, after)
		if doubt == nil {
			return &lines, nil
		}
		if attempt == listAttempts {
			return nil, fmt.Errorf("the kernel's list of connections was incomplete %d times in a row: %w; "+
				"this ends when the number of connections is steadier", attempt, doubt)
		}
		if passed > 0 {
			return nil, fmt.Errorf("the kernel's list of connections is incomplete: %w; this ends when the number of connections is steadier", doubt)
		}
		if !notify.Sleep(ctx, pause) {
			return nil, fmt.Errorf("the kernel's list of connections is incomplete: %w: %w", doubt, ctx.Err())
		}
	}
}

// pages reads a list of a kernel before Linux 6.14, which passes all earlier buckets again for each read. A page that has room
// for another line is the last, so pages spares the read that would pass the whole table only to report the end.
type pages struct {
	io.Reader
	ended bool
}

// Read needs room for a page.
func (p *pages) Read(b []byte) (int, error) {
	const longestLine = 512 // with IPv6, and the data of a persistence engine
	if p.ended {
		return 0, io.EOF
	}

	n, err := p.Reader.Read(b)
	p.ended = n < min(len(b), os.Getpagesize())-longestLine
	return n, err
}

// A census is what the kernel says about its connection table without listing it.
type census struct {
	buckets     int
	connections int // of all destinations; the table also has templates, and entries without a destination
}

// doubtList returns why a list with that many entries, read between two censuses, may be incomplete, or nil.
func doubtList(listed int, before, after census) error {
	if before.buckets != after.buckets {
		return fmt.Errorf("the kernel resized its table from %d to %d buckets", before.buckets, after.buckets)
	}
	// The size changes only at the end of a resize. Connections that come and go during the read make up for each
	// other, except for a random difference.
	counted := max(min(before.connections, after.connections), 0)
	if chance := 4 * int(math.Sqrt(float64(counted))); listed < counted-chance {
		return fmt.Errorf("it has %d of at least %d connections, as while the kernel resizes its table", listed, counted)
	}
	return nil
}

func takeCensus(net fs.FS) (c census, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("count the kernel's connections in /proc/net/%s: %w", servicesFile, err)
		}
	}()
	f, err := net.Open(servicesFile)
	if err != nil {
		return c, err
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	lines.Scan()
	_, size, _ := strings.Cut(lines.Text(), "(size=")
	if c.buckets, err = strconv.Atoi(strings.TrimSuffix(size, ")")); err != nil {
		return c, errors.Join(lines.Err(), fmt.Errorf("no size in the line %q", lines.Text()))
	}
	for lines.Scan() {
		// A destination: -> address, forwarding method, weight, active and inactive connections.
		fields := strings.Fields(lines.Text())
		if len(fields) < 6 || fields[0] != "->" || fields[4] == "ActiveConn" {
			continue
		}
		for _, field := range fields[4:6] {
			n, err := strconv.Atoi(field)
			if err != nil {
				return c, fmt.Errorf("no number of connections in the line %q", lines.Text())
			}
			c.connections += n
		}
	}
	return c, lines.Err()
}

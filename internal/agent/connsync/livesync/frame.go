package livesync

import (
	"bufio"
	"encoding/binary"
	"io"
	"net"
	"time"
)

// A frame is a kind (one byte), the length of its content (two bytes, big endian), and the content. Both ends skip
// kinds that they do not know.
type kind byte

const (
	// From the Sender.
	kindHello   kind = 1 // the first frame: syncd.Token.Sender, two bytes
	kindMessage kind = 2 // a sync message for the backup daemon
	kindGap     kind = 3 // messages were lost

	// From the Receiver: the syncd.Token.Number of a probe that has reached its backup daemon.
	kindHeardMulticast kind = 4
	kindHeardStream    kind = 5

	// From both, every beat. That of a Sender has one byte of flags. That of a Receiver says why it cannot use
	// messages, or is empty.
	kindBeat kind = 6

	kindTranslations kind = 7 // from the Sender: records of package conntrack
	kindMark         kind = 8 // from the Sender: a number of one byte, which the Receiver returns after all earlier frames
)

// The flags of a Sender's beat.
const (
	flagServes  = 1 << iota // its director serves a group
	flagWorks               // its records reach this Receiver's daemon
	flagWatched             // it would tell of each record that is lost; 0.8.0 distrusts a sender without it
)

// A frame waits in the queue of a link.
type frame struct {
	kind    kind
	content []byte
}

const (
	beat = 500 * time.Millisecond
	// stall is how long a frame may be overdue, or a write may block, before the link is replaced. After a partition,
	// TCP would take many seconds to try again.
	stall = time.Second
)

// A wire is one end of a link. One goroutine may read it while another writes.
type wire struct {
	conn    net.Conn
	in      *bufio.Reader
	out     *bufio.Writer
	content []byte
}

func newWire(conn net.Conn) *wire {
	const buffer = 16 << 10 // the largest TLS record
	timed := timedConn{conn}
	return &wire{conn: conn, in: bufio.NewReaderSize(timed, buffer), out: bufio.NewWriterSize(timed, buffer)}
}

// read returns the next frame. Its content is valid until the next call.
func (w *wire) read() (kind, []byte, error) {
	head, err := w.in.Peek(3)
	if err != nil {
		return 0, nil, err
	}
	k, size := kind(head[0]), 3+int(binary.BigEndian.Uint16(head[1:]))
	if cap(w.content) < size {
		w.content = make([]byte, size)
	}
	_, err = io.ReadFull(w.in, w.content[:size])
	return k, w.content[3:size], err
}

// write buffers a frame. The next flush returns its error.
func (w *wire) write(k kind, content ...byte) {
	_, _ = w.out.Write(binary.BigEndian.AppendUint16(append(w.out.AvailableBuffer(), byte(k)), uint16(len(content))))
	_, _ = w.out.Write(content)
}

func (w *wire) flush() error { return w.out.Flush() }

// A timedConn fails when the link stalls.
type timedConn struct{ net.Conn }

// Read implements net.Conn.
func (c timedConn) Read(p []byte) (int, error) {
	_ = c.SetReadDeadline(time.Now().Add(beat + stall)) // fails only if Read does
	return c.Conn.Read(p)
}

// Write implements net.Conn.
func (c timedConn) Write(p []byte) (int, error) {
	_ = c.SetWriteDeadline(time.Now().Add(stall))
	return c.Conn.Write(p)
}

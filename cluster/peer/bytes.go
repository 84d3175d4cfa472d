package peer

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A stream of type StreamBytes begins with a request that has only a method. The answer consists of
// chunks: a length as four bytes (big endian) and that many bytes. A length of 0 marks the end, and an
// answerHeader follows it. This lets the caller tell the end from a broken connection.
//
// After that, the caller may send one byte. If it comes back, the connection takes another request, which saves a TLS
// handshake.

var errBroken = fmt.Errorf("the connection broke: %w", io.ErrUnexpectedEOF)

const (
	maxChunk = 32 << 10 // bytes that a sender puts into a chunk
	// resumeTimeout is how long a used connection may take to show that it still works. A new one replaces it then.
	resumeTimeout = time.Second
)

// Receive is like the function [Receive], but keeps the connection of a complete stream for the next one to the node
// with that id at address. The error matches ErrNotSent if no connection could be opened.
func (c *Client) Receive(ctx context.Context, id, address, method string) (io.ReadCloser, error) {
	key := c.key(id, address)
	key.bytes = true
	conn := c.takeIdle(key)
	if conn == nil || !resume(ctx, conn) {
		var err error
		if conn, err = c.DialBytes(ctx, id, address); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrNotSent, err)
		}
	}
	return receive(ctx, conn, method, func() { c.putIdle(key, conn) })
}

// resume reports whether a used connection takes another request. If not, it closes the connection.
func resume(ctx context.Context, conn net.Conn) bool {
	conn.SetDeadline(time.Now().Add(resumeTimeout))
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	b := make([]byte, 1)
	_, err := conn.Write(b)
	if err == nil {
		_, err = io.ReadFull(conn, b)
	}
	if err != nil {
		abandon(conn)
	}
	return err == nil
}

// Receive asks for a stream of bytes on a new connection of type [StreamBytes], and waits until the
// first bytes or the end arrive. Read returns io.EOF only if the peer has sent everything. If the
// peer ends the stream with an error, its text and [Code] are preserved. Receive and Read return an error if
// the peer sends nothing for 10 seconds.
//
// The stream owns conn. It is closed by Close or when ctx ends.
func Receive(ctx context.Context, conn net.Conn, method string) (io.ReadCloser, error) {
	return receive(ctx, conn, method, nil)
}

func receive(ctx context.Context, conn net.Conn, method string, keep func()) (io.ReadCloser, error) {
	timed := timedConn{conn}
	r := &receiver{ctx: ctx, conn: conn, buffer: bufio.NewReader(timed), keep: keep}
	r.stop = context.AfterFunc(ctx, func() { conn.Close() })
	if r.err = writeMessage(timed, requestHeader{Method: method}, nil, 0); r.err == nil {
		r.err = r.next()
	}
	if r.err != nil && r.err != io.EOF {
		r.Close()
		return nil, r.failure()
	}
	return r, nil
}

// A receiver is the caller's end of a stream of bytes.
type receiver struct {
	ctx    context.Context
	stop   func() bool // keeps the end of ctx from closing conn
	conn   net.Conn
	buffer *bufio.Reader // reads conn
	left   uint32        // bytes until the next chunk
	err    error         // why the stream has ended; io.EOF = it is complete

	keep     func()      // takes conn over after a complete stream; nil = nobody does
	complete atomic.Bool // Close may run beside Read
	closed   sync.Once
}

// Read implements io.Reader.
func (r *receiver) Read(p []byte) (n int, _ error) {
	if r.err == nil && r.left == 0 {
		r.err = r.next()
	}
	if r.err == nil {
		n, r.err = r.buffer.Read(p[:min(len(p), int(r.left))])
		r.left -= uint32(n)
		r.err = incomplete(r.err)
	}
	return n, r.failure()
}

// next reads the length of the next chunk. It returns io.EOF at the end of a complete stream.
func (r *receiver) next() error {
	var length [4]byte
	if _, err := io.ReadFull(r.buffer, length[:]); err != nil {
		return incomplete(err)
	}
	if r.left = binary.BigEndian.Uint32(length[:]); r.left > 0 {
		return nil
	}
	data, err := readPart(r.buffer, maxHeader)
	if err != nil {
		return incomplete(err)
	}
	var end answerHeader
	if err := json.Unmarshal(data, &end); err != nil {
		return err
	}
	if end.Code != "" {
		return &remoteError{end.Code, end.Message}
	}
	r.complete.Store(true)
	return io.EOF
}

// incomplete returns err. It replaces io.EOF, which would mean that the stream is complete.
func incomplete(err error) error {
	if err == io.EOF {
		return errBroken
	}
	return err
}

// failure returns r.err, or the reason ctx ended, if that closed the connection.
func (r *receiver) failure() error {
	if r.err != nil && r.err != io.EOF && Code(r.err) == "" && r.ctx.Err() != nil {
		return context.Cause(r.ctx)
	}
	return r.err
}

// Close implements io.Closer.
func (r *receiver) Close() (err error) {
	r.closed.Do(func() {
		if open := r.stop(); open && r.complete.Load() && r.keep != nil {
			r.keep()
		} else {
			err = r.conn.Close()
		}
	})
	return err
}

// ServeBytes answers the requests that arrive on a stream of type [StreamBytes], one at a time. It returns when
// the connection has ended or failed, or after an answer that is an error.
//
// The output of answer is sent in 32 KiB chunks. If the caller accepts none for 10 seconds, Write
// returns an error. The context passed to answer ends when the caller closes the stream, or after 15 minutes at
// most. The caller gets an error as from [ServeRequests], after the bytes already sent.
func ServeBytes(ctx context.Context, conn net.Conn, answer func(ctx context.Context, method string, w io.Writer) error) {
	chunks := &chunkWriter{conn: timedConn{conn}}
	s := byteServer{conn: conn, chunks: chunks, buffer: bufio.NewWriterSize(chunks, maxChunk), answer: answer}
	for s.serve(ctx) {
		if _, err := chunks.conn.Write([]byte{0}); err != nil {
			return
		}
	}
}

// A byteServer is the called node's end of a connection of type StreamBytes.
type byteServer struct {
	conn   net.Conn
	chunks *chunkWriter  // writes to conn
	buffer *bufio.Writer // writes to chunks
	answer func(ctx context.Context, method string, w io.Writer) error
}

// serve answers one request, and reports whether the caller has then asked to send another.
func (s byteServer) serve(ctx context.Context) (again bool) {
	var header requestHeader
	if _, err := readMessage(s.chunks.conn, &header, 0); err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, maxRequestTime)
	defer cancel()
	s.conn.SetReadDeadline(time.Time{})
	next := make(chan error, 1)
	go func() {
		defer cancel()
		_, err := io.ReadFull(s.conn, make([]byte, 1)) // the caller sends nothing before the end
		next <- err
	}()
	if !s.send(ctx, header.Method) {
		s.conn.SetReadDeadline(time.Unix(1, 0))
		<-next
		return false
	}
	s.conn.SetReadDeadline(time.Now().Add(nextTimeout))
	return <-next == nil
}

// send sends an answer and its end, and reports whether the stream is complete.
func (s byteServer) send(ctx context.Context, method string) bool {
	failure := s.answer(ctx, method, s.buffer)
	if failure == nil {
		failure = s.buffer.Flush()
	}
	end, err := json.Marshal(answerTo(failure))
	if err != nil || s.chunks.err != nil {
		return false
	}
	message := binary.BigEndian.AppendUint32(make([]byte, 4), uint32(len(end))) // after a length of 0
	_, err = s.chunks.conn.Write(append(message, end...))
	return err == nil && failure == nil
}

// A chunkWriter sends the data written to it as chunks.
type chunkWriter struct {
	conn    net.Conn
	message []byte // reused
	err     error  // from the first failed write; the caller may have received part of its chunk
}

// Write implements io.Writer.
func (w *chunkWriter) Write(p []byte) (written int, _ error) {
	for chunk := range slices.Chunk(p, maxChunk) {
		if w.err != nil {
			break
		}
		w.message = append(binary.BigEndian.AppendUint32(w.message[:0], uint32(len(chunk))), chunk...)
		if _, w.err = w.conn.Write(w.message); w.err == nil {
			written += len(chunk)
		}
	}
	return written, w.err
}

// A timedConn applies messageTimeout to each read and write.
type timedConn struct{ net.Conn }

// Read implements net.Conn.
func (c timedConn) Read(p []byte) (int, error) {
	c.SetReadDeadline(time.Now().Add(messageTimeout))
	return c.Conn.Read(p)
}

// Write implements net.Conn.
func (c timedConn) Write(p []byte) (int, error) {
	c.SetWriteDeadline(time.Now().Add(messageTimeout))
	return c.Conn.Write(p)
}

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
	"time"
)

// A stream of type StreamBytes begins with a request that has only a method. The answer consists of
// chunks: a length as four bytes (big endian) and that many bytes. A length of 0 marks the end, and an
// answerHeader follows it. This lets the caller tell the end from a broken connection.

var errBroken = fmt.Errorf("the connection broke: %w", io.ErrUnexpectedEOF)

const maxChunk = 32 << 10 // bytes that a sender puts into a chunk

// Receive asks for a stream of bytes on a new connection of type [StreamBytes], and waits until the
// first bytes or the end arrive. Read returns io.EOF only if the peer has sent everything. If the
// peer ends the stream with an error, its text and [Code] are preserved. Receive and Read return an error if
// the peer sends nothing for 10 seconds.
//
// The stream owns conn. It is closed by Close or when ctx ends.
func Receive(ctx context.Context, conn net.Conn, method string) (io.ReadCloser, error) {
	timed := timedConn{conn}
	r := &receiver{ctx: ctx, conn: conn, buffer: bufio.NewReaderSize(timed, maxChunk)}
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
func (r *receiver) Close() error {
	r.stop()
	return r.conn.Close()
}

// ServeBytes answers the request that arrives on a stream of type [StreamBytes]. It returns when
// everything is sent or the connection has failed.
//
// The output of answer is sent in 32 KiB chunks. If the caller accepts none for 10 seconds, Write
// returns an error. The context passed to answer ends when the caller closes the stream, or after 15 minutes at
// most. The caller gets an error as from [ServeRequests], after the bytes already sent.
func ServeBytes(ctx context.Context, conn net.Conn, answer func(ctx context.Context, method string, w io.Writer) error) {
	timed := timedConn{conn}
	var header requestHeader
	if _, err := readMessage(timed, &header, 0); err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxRequestTime)
	defer cancel()
	conn.SetReadDeadline(time.Time{})
	var watch sync.WaitGroup
	watch.Go(func() {
		defer cancel()
		_, _ = conn.Read(make([]byte, 1)) // the caller sends nothing more
	})
	defer watch.Wait()
	defer conn.SetReadDeadline(time.Unix(1, 0))
	chunks := &chunkWriter{conn: timed}
	buffer := bufio.NewWriterSize(chunks, maxChunk)
	err := answer(ctx, header.Method, buffer)
	if err == nil {
		err = buffer.Flush()
	}
	if chunks.err != nil {
		return
	}
	if end, err := json.Marshal(answerTo(err)); err == nil {
		message := binary.BigEndian.AppendUint32(make([]byte, 4), uint32(len(end))) // after a length of 0
		_, _ = timed.Write(append(message, end...))
	}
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

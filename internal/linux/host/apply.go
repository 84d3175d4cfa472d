package host

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// MaxBatch bounds the changes in one system call. The kernel queues a reply for each failed
// change and drops replies that exceed the socket's buffer.
const MaxBatch = 64

// Request returns a message with a fixed header, such as struct rtmsg, and attributes.
func Request(kind netlink.HeaderType, flags netlink.HeaderFlags, header []byte, e *netlink.AttributeEncoder) netlink.Message {
	attributes, err := e.Encode()
	if err != nil {
		panic(fmt.Sprintf("host: %v", err)) // only if an attribute exceeds 64 KiB
	}
	return netlink.Message{Header: netlink.Header{Type: kind, Flags: netlink.Request | flags}, Data: append(header, attributes...)}
}

// Apply carries out changes in order, and continues after a failure. It returns one error for each change, or nil if
// all succeeded. The timeout is for each batch.
func (c *Conn) Apply(timeout time.Duration, changes ...netlink.Message) []error {
	var all []error
	for batch := range slices.Chunk(changes, MaxBatch) {
		errs := make([]error, len(batch))
		if err := c.Do(timeout, func(conn *netlink.Conn) error { return sendBatch(conn, batch, errs) }); err != nil {
			for i := range errs {
				if errs[i] == nil {
					errs[i] = fmt.Errorf("no reply from the kernel: %w", err)
				}
			}
		}
		all = append(all, errs...)
	}
	if errors.Join(all...) == nil {
		return nil
	}
	return all
}

// sendBatch stores the error of each change in errs. The kernel replies to each failed change and to the last one. If
// sendBatch itself fails, the outcome of the changes without an error is unknown.
func sendBatch(conn *netlink.Conn, changes []netlink.Message, errs []error) error {
	last := len(changes) - 1
	changes[last].Header.Flags |= netlink.Acknowledge
	sent, err := conn.SendMessages(changes)
	if err != nil {
		return err
	}
	for {
		sequence, failure, err := receiveAck(conn)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(sent, func(m netlink.Message) bool { return m.Header.Sequence == sequence })
		if i < 0 {
			return errors.New("the kernel replied to a different request")
		}
		errs[i] = failure
		if i == last {
			return nil
		}
	}
}

// receiveAck waits for a reply and returns the sequence number and the error of its request. The
// library cannot tell which of several requests failed.
func receiveAck(conn *netlink.Conn) (sequence uint32, failure, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, nil, err
	}
	const code = unix.SizeofNlMsghdr // offset of the error in struct nlmsgerr, a negative errno
	var buffer [code + 4]byte        // truncates the copy of the request
	var size int
	var failed error
	if err := raw.Read(func(fd uintptr) bool {
		size, _, failed = unix.Recvfrom(int(fd), buffer[:], unix.MSG_DONTWAIT)
		return failed != unix.EAGAIN
	}); err != nil {
		return 0, nil, err
	}
	if failed != nil {
		return 0, nil, failed
	}
	if size < len(buffer) || binary.NativeEndian.Uint16(buffer[4:]) != unix.NLMSG_ERROR {
		return 0, nil, errors.New("unexpected reply from the kernel")
	}
	if errno := -int32(binary.NativeEndian.Uint32(buffer[code:])); errno != 0 {
		failure = unix.Errno(errno)
	}
	return binary.NativeEndian.Uint32(buffer[8:]), failure, nil
}

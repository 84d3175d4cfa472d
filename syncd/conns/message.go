package conns

import (
	"encoding/binary"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

const (
	messageHeader = 8
	maxRecords    = 255 // in one message, whose record count is a single byte

	// MaxMessage is the size of the largest sync message, in bytes.
	MaxMessage = messageHeader + maxRecords*fixed4
)

// messages packs records into messages of version 1 of the kernel's sync protocol, and sends them.
type messages struct {
	id     uint8 // sync id
	limit  int   // bytes in a message
	send   func(message []byte) error
	buffer []byte // the message that has not been sent yet
}

// newMessages returns messages for the backup daemon d.
func newMessages(d ipvs.Daemon, send func([]byte) error) *messages {
	return &messages{id: uint8(d.SyncID), limit: min(int(d.MaxLen), MaxMessage), send: send}
}

// add adds records to the current message, which it sends first unless all of them fit.
func (m *messages) add(records ...record) error {
	size := len(m.buffer)
	for _, r := range records {
		size = (size+3)&^3 + len(r)
	}
	if len(m.buffer) > 0 && (size > m.limit || int(m.buffer[4])+len(records) > maxRecords) {
		if err := m.flush(); err != nil {
			return err
		}
	}
	if len(m.buffer) == 0 {
		m.buffer = append(m.buffer, 0, m.id, 0, 0, 0, 1, 0, 0) // 0, id, size, records, version, 0
	}
	for _, r := range records {
		m.buffer = append(pad(m.buffer), r...)
		m.buffer[4]++
	}
	binary.BigEndian.PutUint16(m.buffer[2:], uint16(len(m.buffer)))
	return nil
}

// flush sends the current message.
func (m *messages) flush() error {
	if len(m.buffer) == 0 {
		return nil
	}
	message := m.buffer
	m.buffer = m.buffer[:0]
	return m.send(message)
}

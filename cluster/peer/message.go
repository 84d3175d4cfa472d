package peer

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
)

// Size limits for a request and its answer, in bytes.
const (
	MaxRequest = 320 << 10 // the body of a request
	MaxAnswer  = 4 << 20   // the body of an answer; a node's status may list thousands of objects
	maxHeader  = 64 << 10  // the JSON before either
)

// A Request asks a node to do something.
type Request struct {
	Method     string // what to do
	Agent      string // if Method forwards the request to the node's agent: the agent's method
	By, Reason string // who has asked for it and why, for people
	Body       []byte // at most MaxRequest bytes
}

// A requestHeader precedes the body of a request.
type requestHeader struct {
	Method  string `json:"method"`
	Agent   string `json:"agent,omitempty"`
	By      string `json:"by,omitempty"`
	Reason  string `json:"reason,omitempty"`
	Timeout int64  `json:"timeout_ms"` // how long the caller waits for the answer
}

// An answerHeader precedes the body of an answer.
type answerHeader struct {
	Code    string `json:"code,omitempty"` // "" for success; see NewError
	Message string `json:"message,omitempty"`
}

// writeMessage sends header as JSON and then body, each preceded by its length as four bytes (big
// endian). The body may be at most limit bytes long.
func writeMessage(w io.Writer, header any, body []byte, limit int) error {
	data, err := json.Marshal(header)
	if err != nil {
		return err
	}
	if len(data) > maxHeader || len(body) > limit {
		return fmt.Errorf("message of %d+%d bytes: %w: at most %d+%d", len(data), len(body), ErrTooLarge, maxHeader, limit)
	}
	message := make([]byte, 0, 8+len(data)+len(body))
	message = binary.BigEndian.AppendUint32(message, uint32(len(data)))
	message = append(message, data...)
	message = binary.BigEndian.AppendUint32(message, uint32(len(body)))
	_, err = w.Write(append(message, body...))
	return err
}

// readMessage is the inverse of writeMessage.
func readMessage(r io.Reader, header any, limit int) (body []byte, err error) {
	data, err := readPart(r, maxHeader)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(data, header); err != nil {
		return nil, err
	}
	return readPart(r, limit)
}

// readPart reads a length and that many bytes. Beyond 4 KiB it allocates memory only as the bytes arrive,
// because the length is untrusted.
func readPart(r io.Reader, limit int) ([]byte, error) {
	var length [4]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(length[:])
	if int64(size) > int64(limit) {
		return nil, fmt.Errorf("message part of %d bytes: %w: at most %d", size, ErrTooLarge, limit)
	}
	buffer := bytes.NewBuffer(make([]byte, 0, min(size, 4<<10)+bytes.MinRead))
	n, err := buffer.ReadFrom(io.LimitReader(r, int64(size)))
	if err == nil && n < int64(size) {
		err = io.ErrUnexpectedEOF
	}
	return buffer.Bytes(), err
}

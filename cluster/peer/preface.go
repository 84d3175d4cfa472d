package peer

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// magic begins every connection, in both directions. The digit is the protocol's version.
const magic = "IPVS-HA1"

const maxPreface = 1 << 10 // bytes of JSON

// The stream types.
const (
	StreamRaft    = "raft"    // hashicorp/raft messages; see [Streams]
	StreamRequest = "request" // requests and answers, see [Client] and [ServeRequests]
	StreamBytes   = "bytes"   // answers of any length, see [Receive] and [ServeBytes]
	StreamSync    = "sync"    // the agents' connection sync, in both directions
)

// A Preface is the first message of a connection. The caller sends it. Its JSON form is at
// most 1024 bytes.
type Preface struct {
	Cluster   string `json:"cluster"`              // name of the caller's cluster
	ClusterID string `json:"cluster_id,omitempty"` // "" if the caller does not belong to a cluster yet
	ID        string `json:"id"`                   // of the caller
	Address   string `json:"address"`              // "ip:port" where the caller listens
	To        string `json:"to,omitempty"`         // id of the called node; "" for any
	Stream    string `json:"stream"`               // its type
}

// A prefaceAnswer is the called node's answer to a preface.
type prefaceAnswer struct {
	ID      string `json:"id"`
	Refused string `json:"refused,omitempty"` // reason; the called node then closes the connection
	// Cluster and ClusterID are those of the called node. Only a refusal has them.
	Cluster   string `json:"cluster,omitempty"`
	ClusterID string `json:"cluster_id,omitempty"`
}

// writePreface sends magic, the length of v's JSON as two bytes (big endian), and the JSON.
func writePreface(w io.Writer, v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if len(data) > maxPreface {
		return fmt.Errorf("preface of %d bytes: %w: at most %d", len(data), ErrTooLarge, maxPreface)
	}
	message := binary.BigEndian.AppendUint16([]byte(magic), uint16(len(data)))
	_, err = w.Write(append(message, data...))
	return err
}

// errTLS is returned by readPreface when the peer begins a TLS handshake instead.
var errTLS = errors.New("the peer speaks TLS, not the cluster port's protocol")

func readPreface(r io.Reader, v any) error {
	header := make([]byte, len(magic)+2)
	if _, err := io.ReadFull(r, header); err != nil {
		return err
	}
	if isClientHello(header) {
		return errTLS
	}
	if string(header[:len(magic)]) != magic {
		return errors.New("not the cluster port's protocol, or another version of it")
	}
	size := binary.BigEndian.Uint16(header[len(magic):])
	if size > maxPreface {
		return fmt.Errorf("preface of %d bytes: %w: at most %d", size, ErrTooLarge, maxPreface)
	}
	data := make([]byte, size)
	if _, err := io.ReadFull(r, data); err != nil {
		return err
	}
	return json.Unmarshal(data, v)
}

// isClientHello reports whether header begins a TLS handshake (RFC 8446, 5.1).
func isClientHello(header []byte) bool {
	return len(header) > 1 && header[0] == recordHandshake && header[1] == 3
}

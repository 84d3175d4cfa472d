package peer

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"testing"
)

// TestWireFormat guards the bytes that nodes running different versions exchange.
func TestWireFormat(t *testing.T) {
	preface := func(v any) func(io.Writer) error {
		return func(w io.Writer) error { return writePreface(w, v) }
	}
	message := func(header any, body string) func(io.Writer) error {
		return func(w io.Writer) error { return writeMessage(w, header, []byte(body), MaxAnswer) }
	}
	for _, tt := range []struct {
		name  string
		write func(io.Writer) error
		want  string
	}{
		{
			"preface", preface(Preface{"lb", "c1", "n1", "10.9.0.11:7400", "n2", StreamRaft}),
			"IPVS-HA1\x00\x61" + `{"cluster":"lb","cluster_id":"c1","id":"n1","address":"10.9.0.11:7400","to":"n2","stream":"raft"}`,
		},
		{
			"refusal without a secret", preface(prefaceAnswer{Refused: refusedWithoutSecret}),
			"IPVS-HA1\x00\x53" + `{"id":"","refused":"it has a secret, and this node has none (cluster.secret_file)"}`,
		},
		{
			"request", message(requestHeader{Method: "call", Agent: "status", Timeout: 1500}, "body"),
			"\x00\x00\x00\x34" + `{"method":"call","agent":"status","timeout_ms":1500}` + "\x00\x00\x00\x04body",
		},
		{
			"answer", message(answerHeader{}, "body"),
			"\x00\x00\x00\x02{}\x00\x00\x00\x04body",
		},
		{
			"error", message(answerHeader{Code(ErrTooLarge), "x"}, ""),
			"\x00\x00\x00\x22" + `{"code":"too-large","message":"x"}` + "\x00\x00\x00\x00",
		},
	} {
		var got bytes.Buffer
		if err := tt.write(&got); err != nil {
			t.Fatal(err)
		}
		if got.String() != tt.want {
			t.Errorf("%s:\ngot  %q\nwant %q", tt.name, got.String(), tt.want)
		}
	}
}

func TestMessageLimits(t *testing.T) {
	for name, message := range map[string][]byte{
		"header": binary.BigEndian.AppendUint32(nil, maxHeader+1),
		"body":   binary.BigEndian.AppendUint32(append(binary.BigEndian.AppendUint32(nil, 2), "{}"...), MaxRequest+1),
	} {
		if _, err := readMessage(bytes.NewReader(message), &requestHeader{}, MaxRequest); !errors.Is(err, ErrTooLarge) {
			t.Errorf("%s: %v, want ErrTooLarge", name, err)
		}
	}
	var truncated bytes.Buffer
	if err := writeMessage(&truncated, requestHeader{Method: "x"}, []byte("body"), MaxRequest); err != nil {
		t.Fatal(err)
	}
	truncated.Truncate(truncated.Len() - 1)
	if _, err := readMessage(&truncated, &requestHeader{}, MaxRequest); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("truncated message: %v, want io.ErrUnexpectedEOF", err)
	}
}

func FuzzReadMessage(f *testing.F) {
	var seed bytes.Buffer
	if err := writeMessage(&seed, requestHeader{Method: "x"}, []byte("body"), MaxRequest); err != nil {
		f.Fatal(err)
	}
	f.Add(seed.Bytes())
	f.Add([]byte(magic))
	f.Fuzz(func(_ *testing.T, data []byte) {
		_, _ = readMessage(bytes.NewReader(data), &requestHeader{}, MaxRequest)
		_ = readPreface(bytes.NewReader(data), &Preface{})
	})
}

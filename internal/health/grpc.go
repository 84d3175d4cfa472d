package health

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// askGRPC calls Check of grpc.health.v1.Health, without a gRPC library: the call is one HTTP/2
// request, and both messages have one field.
func askGRPC(c *ipvs.GRPCCheck, client *tlsClient) question {
	call := grpcFrame(c.Service)
	name := c.Host
	if client != nil {
		name = cmp.Or(name, c.TLS.ServerName)
		client.check.ALPN = append([]string{"h2"}, slices.DeleteFunc(slices.Clone(c.TLS.ALPN), func(p string) bool { return p == "h2" || p == "http/1.1" })...)
	}
	return func(ctx context.Context, a *attempt) error {
		address := hostOf(a.target.Address)
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address+"/grpc.health.v1.Health/Check", bytes.NewReader(call))
		if err != nil {
			return err
		}
		request.Host = cmp.Or(name, address)
		request.Header = http.Header{"Content-Type": {"application/grpc"}, "Te": {"trailers"}, "User-Agent": {userAgent}}
		if err := a.dialTLS(ctx, client, request.Host); err != nil {
			return err
		}
		return a.overHTTP2(request, readServingStatus)
	}
}

// grpcFrame returns a length-prefixed HealthCheckRequest.
func grpcFrame(service string) []byte {
	var message []byte
	if service != "" {
		message = append(message, 1<<3|2) // field 1, a string
		message = binary.AppendUvarint(message, uint64(len(service)))
		message = append(message, service...)
	}
	frame := []byte{0} // not compressed
	frame = binary.BigEndian.AppendUint32(frame, uint32(len(message)))
	return append(frame, message...)
}

// readServingStatus returns nil if a HealthCheckResponse says SERVING.
func readServingStatus(answer *http.Response) error {
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("status %d, want 200", answer.StatusCode)
	}
	frame, err := io.ReadAll(io.LimitReader(answer.Body, maxExpect))
	if err != nil {
		return err
	}
	code, message := answer.Trailer.Get("Grpc-Status"), answer.Trailer.Get("Grpc-Message")
	if code == "" { // without a body, headers and trailers are the same
		code, message = answer.Header.Get("Grpc-Status"), answer.Header.Get("Grpc-Message")
	}
	if code != "0" {
		return grpcError(code, message)
	}
	const header = 5
	if len(frame) < header || frame[0] != 0 || int(binary.BigEndian.Uint32(frame[1:])) != len(frame)-header {
		return errors.New("the answer does not come from a gRPC health service")
	}
	return servingStatus(frame[header:])
}

// grpcError explains the statuses that health services use.
func grpcError(code, message string) error {
	switch code {
	case "5":
		return errors.New("the gRPC health service does not know this service")
	case "12":
		return errors.New("the server has no gRPC health service")
	case "":
		return errors.New("the server does not speak gRPC")
	}
	return fmt.Errorf("gRPC status %s: %s", quote(code), quote(message))
}

func servingStatus(message []byte) error {
	status := uint64(0)
	if len(message) > 0 {
		n := 0
		if status, n = binary.Uvarint(message[1:]); message[0] != 1<<3 || n <= 0 { // field 1, a number
			return errors.New("the answer does not come from a gRPC health service")
		}
	}
	switch status {
	case 1:
		return nil
	case 2:
		return errors.New("gRPC health status NOT_SERVING, want SERVING")
	case 3:
		return errors.New("the gRPC health service does not know this service")
	}
	return fmt.Errorf("gRPC health status %d, want SERVING", status)
}

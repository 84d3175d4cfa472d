package health

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// healthService is grpc.health.v1.Health. It knows a few services by name.
func healthService(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor != 2 || r.URL.Path != "/grpc.health.v1.Health/Check" || r.Header.Get("Te") != "trailers" {
		w.WriteHeader(http.StatusTeapot)
		return
	}
	request, _ := io.ReadAll(r.Body)
	w.Header().Set("Content-Type", "application/grpc")
	w.Header().Set("Trailer", "Grpc-Status, Grpc-Message")
	status, answer := "0", ""
	switch string(request) {
	case "\x00\x00\x00\x00\x00":
		answer = "\x00\x00\x00\x00\x02\x08\x01"
	case "\x00\x00\x00\x00\x06\x0a\x04down":
		answer = "\x00\x00\x00\x00\x02\x08\x02"
	case "\x00\x00\x00\x00\x05\x0a\x03odd":
		answer = "\x00\x00\x00\x00\x09odd"
	case "\x00\x00\x00\x00\x07\x0a\x05vhost":
		if answer = "\x00\x00\x00\x00\x02\x08\x01"; r.Host != "api.example.org" {
			status = "12"
		}
	default:
		status = "5"
	}
	_, _ = io.WriteString(w, answer)
	w.Header().Set("Grpc-Status", status)
}

// grpcServer returns the address of a server with HTTP/2, with or without TLS.
func grpcServer(t *testing.T, withTLS bool) netip.AddrPort {
	t.Helper()
	s := httptest.NewUnstartedServer(http.HandlerFunc(healthService))
	s.Config.Protocols = new(http.Protocols)
	if withTLS {
		s.EnableHTTP2 = true
		s.Config.Protocols.SetHTTP2(true)
		s.StartTLS()
	} else {
		s.Config.Protocols.SetUnencryptedHTTP2(true)
		s.Start()
	}
	t.Cleanup(s.Close)
	return s.Listener.Addr().(*net.TCPAddr).AddrPort()
}

func TestGRPC(t *testing.T) {
	plain := grpcServer(t, false)
	check := func(service string) ipvs.Check { return ipvs.Check{GRPC: &ipvs.GRPCCheck{Service: service}} }
	quick := ipvs.Check{GRPC: &ipvs.GRPCCheck{}, Timeout: short}
	for _, c := range []probeCase{
		{"serves", check(""), plain, ""},
		{"serves with TLS", ipvs.Check{GRPC: &ipvs.GRPCCheck{TLS: &ipvs.TLSCheck{}}}, grpcServer(t, true), ""},
		{"virtual host", ipvs.Check{GRPC: &ipvs.GRPCCheck{Service: "vhost", TLS: &ipvs.TLSCheck{ServerName: "api.example.org"}}}, grpcServer(t, true), ""},
		{"virtual host without TLS", ipvs.Check{GRPC: &ipvs.GRPCCheck{Service: "vhost", Host: "api.example.org"}}, plain, ""},
		{"host before server name", ipvs.Check{GRPC: &ipvs.GRPCCheck{Service: "vhost", Host: "api.example.org", TLS: &ipvs.TLSCheck{ServerName: "a"}}}, grpcServer(t, true), ""},
		{"no virtual host", check("vhost"), plain, "the server has no gRPC health service"},
		{"does not serve", check("down"), plain, "gRPC health status NOT_SERVING, want SERVING"},
		{"does not know the service", check("none"), plain, "the gRPC health service does not know this service"},
		{"answers something else", check("odd"), plain, "the answer does not come from a gRPC health service"},
		{"refuses", check(""), refusing(t), "connection refused"},
		{"stalls", quick, serve(t, stall), "timeout after 200ms"},
		{"drips", quick, serve(t, drip("\x00\x10\x00\x04\x00\x00\x00\x00\x00")), "timeout after 200ms"},
		{"speaks HTTP/1", check(""), webServer(t), "..."},
		{"floods", check(""), serve(t, flood("", "x")), "..."},
	} {
		c.run(t, New(Config{}))
	}
}

package configs

import (
	"math"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// checks reads the health check definitions, a mapping with their names as keys.
func checks(to *ipvs.Checks) reader {
	return func(f *file, path string, n *yaml.Node) {
		entries(func(name string) reader {
			return func(f *file, path string, n *yaml.Node) {
				c := ipvs.Check{Name: name}
				before := len(f.errs)
				f.keys(n, path, checkKeys(&c))
				if c.DNS != nil && len(f.errs) == before {
					f.refuseIdleDNSKeys(path+".dns", c.DNS)
				}
				*to = append(*to, c)
			}
		})(f, path, n)
		slices.SortFunc(*to, func(a, b ipvs.Check) int { return strings.Compare(a.Name, b.Name) })
	}
}

func checkKeys(c *ipvs.Check) []key {
	return []key{
		{name: "tcp", read: kindOfCheck(&c.TCP, tcpKeys), secrecy: Public, meaning: "A check that passes when the server accepts a TCP connection."},
		{name: "tls", read: kindOfCheck(&c.TLS, tlsKeys), secrecy: Public, meaning: "A check that passes when the TLS handshake succeeds."},
		{name: "http", read: kindOfCheck(&c.HTTP, httpKeys), secrecy: Public, meaning: "A check that passes when an HTTP response has the expected status and body. It does not follow redirects."},
		{name: "grpc", read: kindOfCheck(&c.GRPC, grpcKeys), secrecy: Public, meaning: "A check that passes when the server's standard gRPC health service, grpc.health.v1, reports SERVING."},
		{name: "dns", read: kindOfCheck(&c.DNS, dnsKeys), secrecy: Public, meaning: "A check that passes when a DNS server answers a query without an error code. By default, even an answer without records passes."},
		{name: "udp", read: kindOfCheck(&c.UDP, udpKeys), secrecy: Public, meaning: "A check that sends a datagram, and passes when the reply matches `expect`. Without `expect`, no reply is needed, but an ICMP error such as port unreachable fails the check."},
		{name: "ping", read: kindOfCheck(&c.Ping, func(*ipvs.PingCheck) []key { return nil }), secrecy: Public, meaning: "A check that passes when the server answers an ICMP echo request."},
		{name: "smtp", read: kindOfCheck(&c.SMTP, smtpKeys), secrecy: Public, meaning: "A check that passes when a mail server sends its greeting and accepts EHLO."},
		{name: "exec", read: kindOfCheck(&c.Exec, execKeys), secrecy: Public, meaning: "A check that passes when a command on the director exits with status 0."},
		{name: "interval", read: unmarshal(&c.Interval), secrecy: Public, meaning: "The time from the start of one probe to the start of the next, from 200ms to 1h. Default: 2s."},
		{name: "timeout", read: unmarshal(&c.Timeout), secrecy: Public, meaning: "How long a probe waits for the server's answer, from 10ms to 1m. Default: 1s."},
		{name: "retry_interval", read: unmarshal(&c.Retry), secrecy: Public, meaning: "The interval that replaces `interval` after a failed probe, until the server passes again or has failed `fall` times. It must be at least 100ms. Default: a quarter of `interval`."},
		{name: "rise", read: number(&c.Rise, 1, 100), secrecy: Public, meaning: "How many probes in a row a failed server must pass before it is used again, up to 100. Default: 2."},
		{name: "fall", read: number(&c.Fall, 1, 100), secrecy: Public, meaning: "How many probes in a row must fail before a server is taken out of use, up to 100. Default: 3."},
		{name: "address", read: address(&c.Address, nil), secrecy: Public, meaning: "The address to which probes are sent. Default: the real server's address."},
		{name: "port", read: number(&c.Port, 1, 65535), secrecy: Public, meaning: "The port to which probes are sent. Default: the real server's port."},
		{name: "network", read: text(&c.Network, ipvs.CheckNetwork), secrecy: Public, meaning: "The interface through which probes are sent, as a name from the configuration's `vip.networks`."},
		{name: "source", read: text(&c.Source, nil), secrecy: Public, meaning: "The source address of probes, as a name from the configuration's `checks.sources`."},
		{name: "mark", read: number(&c.Mark, 1, math.MaxUint32), secrecy: Public, meaning: "The firewall mark that is set on the probe's packets."},
		{name: "through", read: unmarshal(&c.Through), secrecy: Public, meaning: "With `server`, a probe goes straight to the real server. With `service`, it is addressed to the VIP, and IPVS forwards it to the server like a client's packet. Default: server."},
	}
}

// kindOfCheck reads a mapping into a new T.
func kindOfCheck[T any](to **T, keys func(*T) []key) reader {
	return switched(func(f *file, path string, n *yaml.Node) {
		*to = new(T)
		f.keys(n, path, keys(*to))
	}, "", "{}")
}

func tcpKeys(c *ipvs.TCPCheck) []key {
	return []key{
		{name: "send", read: verbatim((*string)(&c.Send)), secrecy: Secret, meaning: "The data that the probe sends, up to 4 KiB. Write it as text, or as `hex:` followed by hexadecimal digits."},
		{name: "expect", read: verbatim(&c.Expect), secrecy: Secret, meaning: "A pattern that must occur in the first 4 KiB of the server's response."},
	}
}

func tlsKeys(c *ipvs.TLSCheck) []key {
	return []key{
		{name: "server_name", read: text(&c.ServerName, nil), secrecy: Private, meaning: "The host name that the probe sends by SNI. With `verify`, the server's certificate must be valid for this name."},
		{name: "verify", read: boolean(&c.Verify), secrecy: Public, meaning: "Whether the server's certificate must be valid. Default: false."},
		{name: "ca", read: text(&c.CA, nil), secrecy: Public, meaning: "The CAs for the server's certificate, as a name from the configuration's `checks.ca`. Default: the host's CAs."},
		{name: "cert", read: text(&c.Cert, nil), secrecy: Public, meaning: "The probe's client certificate, as a name from the configuration's `checks.certificates`."},
		{name: "alpn", read: texts(&c.ALPN), secrecy: Public, meaning: "Up to 8 application protocols that the probe offers by ALPN, such as `[h2]`."},
	}
}

func httpKeys(c *ipvs.HTTPCheck) []key {
	return []key{
		{name: "path", read: text(&c.Path, nil), secrecy: Secret, meaning: "The path of the request. Default: /."},
		{name: "method", read: cased(&c.Method, strings.ToUpper), secrecy: Public, meaning: "The method of the request. Default: GET."},
		{name: "host", read: text(&c.Host, nil), secrecy: Secret, meaning: "The Host header of the request. Default: the address that is probed."},
		{
			name: "headers", secrecy: Secret,
			meaning: "Up to 16 additional request headers, as a mapping from name to value.",
			read: entries(func(name string) reader {
				return scalar(func(value string) error {
					if c.Headers == nil {
						c.Headers = map[string]string{}
					}
					c.Headers[name] = value
					return nil
				})
			}),
		},
		{
			name: "status", secrecy: Public,
			meaning: "The status codes, or ranges of codes, with which the check passes. Default: [200-299].",
			read: list(func(int) reader {
				return scalar(func(s string) error {
					var r ipvs.StatusRange
					err := r.UnmarshalText([]byte(s))
					c.Status = append(c.Status, r)
					return err
				})
			}),
		},
		{name: "body", read: verbatim(&c.Body), secrecy: Secret, meaning: "A pattern that must occur in the first 64 KiB of the response body."},
		{name: "not_body", read: verbatim(&c.NotBody), secrecy: Secret, meaning: "A pattern that must not occur in the first 64 KiB of the response body."},
		{name: "md5", read: text(&c.MD5, nil), secrecy: Private, meaning: "The MD5 sum that the whole response body must have, in hexadecimal digits."},
		{name: "tls", read: kindOfCheck(&c.TLS, tlsKeys), secrecy: Public, meaning: "Makes this check use TLS. It takes the keys of a `tls` check."},
	}
}

func grpcKeys(c *ipvs.GRPCCheck) []key {
	return []key{
		{name: "service", read: text(&c.Service, nil), secrecy: Private, meaning: "The gRPC service whose health the probe asks for. Default: the server as a whole."},
		{name: "host", read: text(&c.Host, nil), secrecy: Private, meaning: "The host name in the request. Default: `grpc.tls.server_name` if that is set, otherwise the address that is probed."},
		{name: "tls", read: kindOfCheck(&c.TLS, tlsKeys), secrecy: Public, meaning: "Makes this check use TLS. It takes the keys of a `tls` check."},
	}
}

func dnsKeys(c *ipvs.DNSCheck) []key {
	return []key{
		{name: "name", read: text(&c.Name, nil), secrecy: Private, meaning: "The domain name to query. Default: the DNS root."},
		{name: "type", read: cased(&c.Type, strings.ToUpper), secrecy: Public, meaning: "The record type to query. Default: SOA."},
		{name: "over", read: taking(among("udp", "tcp"), cased(&c.Over, strings.ToLower)), secrecy: Public, meaning: "The protocol over which the query is sent: `udp` or `tcp`. Default: udp."},
		{name: "require_answer", read: boolean(&c.RequireAnswer), secrecy: Public, meaning: "Whether the answer must contain a record of the type in `dns.type`. Default: true if `dns.expect` is set, otherwise false."},
		{name: "expect", read: text(&c.Expect, nil), secrecy: Public, meaning: "The address, name or text that at least one record of the queried type must have. It is not a regular expression."},
	}
}

// refuseIdleDNSKeys refuses values that would have no effect. Validation cannot tell them from omitted keys.
func (f *file) refuseIdleDNSKeys(path string, c *ipvs.DNSCheck) {
	switch {
	case c.Expect == "" && f.has(path+".expect"):
		f.failf(path+".expect", "is empty: write the record's value, or remove the key")
	case c.Expect != "" && !c.RequireAnswer && f.has(path+".require_answer"):
		f.failf(path+".require_answer", "is false, but expect needs a record: remove one of the two keys")
	}
}

func udpKeys(c *ipvs.UDPCheck) []key {
	return []key{
		{name: "send", read: verbatim((*string)(&c.Send)), secrecy: Secret, meaning: "The data that the probe sends, up to 4 KiB. Write it as text, or as `hex:` followed by hexadecimal digits."},
		{name: "expect", read: verbatim(&c.Expect), secrecy: Secret, meaning: "A pattern that must occur in the first 4 KiB of the server's response."},
	}
}

func smtpKeys(c *ipvs.SMTPCheck) []key {
	return []key{{name: "helo", read: text(&c.Helo, nil), secrecy: Private, meaning: "The name that the probe sends with EHLO. Default: ipvs-ha."}}
}

func execKeys(c *ipvs.ExecCheck) []key {
	return []key{
		{name: "run", read: text(&c.Run, nil), secrecy: Public, meaning: "The command, as a name from the configuration's `checks.commands`. This key is required."},
		{name: "args", read: texts(&c.Args), secrecy: Secret, meaning: "Up to 16 arguments that are appended to the command. Each can have up to 256 bytes."},
		{name: "absolute_weight", read: boolean(&c.AbsoluteWeight), secrecy: Public, meaning: "With `true`, the command can print `weight=N`, up to 65535, and IPVS then uses N instead of the table's weight. Default: false, so the command can only scale the table's weight, as with `weight=50%`."},
	}
}

// checkNames reads the list of the checks of a service or a destination.
func checkNames(to *ipvs.CheckNames) reader {
	return func(f *file, path string, n *yaml.Node) {
		var names []string
		list(func(int) reader {
			return scalar(func(name string) error {
				names = append(names, name)
				return ipvs.CheckCheckName(name)
			})
		})(f, path, n)
		*to = ipvs.CheckNamesOf(names...)
	}
}

// healthKeys returns the keys of a service's health.
func healthKeys(h *ipvs.Health) []key {
	return []key{
		{name: "health", meaning: "What the results of the checks mean for the service."},
		{name: "health.quorum", read: number(&h.Quorum, 1, math.MaxInt32), secrecy: Public, meaning: "If the weights of the healthy real servers add up to less than this number, `status` reports a fault, and healthy backup servers replace the other servers. Without a healthy backup server, the other servers stay in use. Default: 1."},
		{name: "health.hysteresis", read: number(&h.Hysteresis, 0, math.MaxInt32), secrecy: Public, meaning: "A margin against flapping. The service loses its quorum when the weight of its healthy servers falls below `quorum` minus the margin, and regains it at `quorum` plus the margin. Default: 0."},
		{name: "health.fail_open", read: switched(unmarshal(&h.FailOpen), "never", ""), secrecy: Public, meaning: "If the healthy servers have at most this percentage of the service's total weight, and no backup server is healthy, the failed servers get connections too. With `never`, failed servers never get connections. Default: 0%, so failed servers get connections only when all have failed."},
		{name: "health.slow_start", read: orOff(unmarshal(&h.SlowStart), "30s"), secrecy: Public, meaning: "How long a new, recovered or undrained server takes to grow to its full weight, up to 1h. The service needs health checks, and the scheduler sed, wlc or wrr. With this key, `ipvsadm` shows ten times the table's weights. Default: 0."},
		{name: "health.when_down", read: unmarshal(&h.WhenDown), secrecy: Public, meaning: "What happens to a server that fails its checks. `drain` gives it weight 0 in the kernel, so its open connections continue. `remove` deletes the server from the kernel until it recovers. `auto` means `remove` if the service has UDP, a firewall mark or the scheduler dh, and also if it has persistence while the table has `persistent_clients: stay`. Otherwise `auto` means `drain`. Default: auto."},
		{name: "health.remove_after", read: orOff(unmarshal(&h.RemoveAfter), "30s"), secrecy: Public, meaning: "How long a server that fails its checks keeps its open connections at weight 0, up to 24h. The server then leaves the kernel until it recovers, so its clients get a reset instead of hanging. Default: only a server that has answered no probe at all for 30 s is removed, and none with `when_down: drain`."},
	}
}

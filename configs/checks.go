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
		{name: "tcp", read: kindOfCheck(&c.TCP, tcpKeys)},
		{name: "tls", read: kindOfCheck(&c.TLS, tlsKeys)},
		{name: "http", read: kindOfCheck(&c.HTTP, httpKeys)},
		{name: "grpc", read: kindOfCheck(&c.GRPC, grpcKeys)},
		{name: "dns", read: kindOfCheck(&c.DNS, dnsKeys)},
		{name: "udp", read: kindOfCheck(&c.UDP, udpKeys)},
		{name: "ping", read: kindOfCheck(&c.Ping, func(*ipvs.PingCheck) []key { return nil })},
		{name: "smtp", read: kindOfCheck(&c.SMTP, smtpKeys)},
		{name: "exec", read: kindOfCheck(&c.Exec, execKeys)},
		{name: "interval", read: unmarshal(&c.Interval)},
		{name: "timeout", read: unmarshal(&c.Timeout)},
		{name: "retry_interval", read: unmarshal(&c.Retry)},
		{name: "rise", read: number(&c.Rise, 1, 100)},
		{name: "fall", read: number(&c.Fall, 1, 100)},
		{name: "address", read: address(&c.Address, nil)},
		{name: "port", read: number(&c.Port, 1, 65535)},
		{name: "network", read: text(&c.Network, ipvs.CheckNetwork)},
		{name: "source", read: text(&c.Source, nil)},
		{name: "mark", read: number(&c.Mark, 1, math.MaxUint32)},
		{name: "through", read: unmarshal(&c.Through)},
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
		{name: "send", read: verbatim((*string)(&c.Send))},
		{name: "expect", read: verbatim(&c.Expect)},
	}
}

func tlsKeys(c *ipvs.TLSCheck) []key {
	return []key{
		{name: "server_name", read: text(&c.ServerName, nil)},
		{name: "verify", read: boolean(&c.Verify)},
		{name: "ca", read: text(&c.CA, nil)},
		{name: "cert", read: text(&c.Cert, nil)},
		{name: "alpn", read: texts(&c.ALPN)},
	}
}

func httpKeys(c *ipvs.HTTPCheck) []key {
	return []key{
		{name: "path", read: text(&c.Path, nil)},
		{name: "method", read: cased(&c.Method, strings.ToUpper)},
		{name: "host", read: text(&c.Host, nil)},
		{name: "headers", read: entries(func(name string) reader {
			return scalar(func(value string) error {
				if c.Headers == nil {
					c.Headers = map[string]string{}
				}
				c.Headers[name] = value
				return nil
			})
		})},
		{name: "status", read: list(func(int) reader {
			return scalar(func(s string) error {
				var r ipvs.StatusRange
				err := r.UnmarshalText([]byte(s))
				c.Status = append(c.Status, r)
				return err
			})
		})},
		{name: "body", read: verbatim(&c.Body)},
		{name: "not_body", read: verbatim(&c.NotBody)},
		{name: "md5", read: text(&c.MD5, nil)},
		{name: "tls", read: kindOfCheck(&c.TLS, tlsKeys)},
	}
}

func grpcKeys(c *ipvs.GRPCCheck) []key {
	return []key{
		{name: "service", read: text(&c.Service, nil)},
		{name: "host", read: text(&c.Host, nil)},
		{name: "tls", read: kindOfCheck(&c.TLS, tlsKeys)},
	}
}

func dnsKeys(c *ipvs.DNSCheck) []key {
	return []key{
		{name: "name", read: text(&c.Name, nil)},
		{name: "type", read: cased(&c.Type, strings.ToUpper)},
		{name: "over", read: taking(among("udp", "tcp"), cased(&c.Over, strings.ToLower))},
		{name: "require_answer", read: boolean(&c.RequireAnswer)},
		{name: "expect", read: text(&c.Expect, nil)},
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
		{name: "send", read: verbatim((*string)(&c.Send))},
		{name: "expect", read: verbatim(&c.Expect)},
	}
}

func smtpKeys(c *ipvs.SMTPCheck) []key {
	return []key{{name: "helo", read: text(&c.Helo, nil)}}
}

func execKeys(c *ipvs.ExecCheck) []key {
	return []key{
		{name: "run", read: text(&c.Run, nil)},
		{name: "args", read: texts(&c.Args)},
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
		{name: "health.quorum", read: number(&h.Quorum, 1, math.MaxInt32)},
		{name: "health.hysteresis", read: number(&h.Hysteresis, 0, math.MaxInt32)},
		{name: "health.fail_open", read: switched(unmarshal(&h.FailOpen), "never", "")},
		{name: "health.slow_start", read: orOff(unmarshal(&h.SlowStart), "30s")},
		{name: "health.when_down", read: unmarshal(&h.WhenDown)},
	}
}

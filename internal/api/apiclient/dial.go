package apiclient

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/access"
	"github.com/ipvs-ha/ipvs-ha/internal/model/secret"
)

// dialTimeout is how long a client waits for one node before it tries the next.
const dialTimeout = 3 * time.Second

// NewClient returns a client for an address of the form "unix:///path/of/the/socket", or "ssh://USER@HOST", which
// runs ssh. Several ssh addresses, separated by commas, are tried in order. Calls return an error when the address
// has any other form.
func NewClient(address string) *Client {
	if socket, ok := strings.CutPrefix(address, "unix://"); ok && strings.HasPrefix(socket, "/") {
		return newClient(address, false, func(ctx context.Context) (net.Conn, error) { return DialSocket(ctx, socket) })
	}
	hosts, err := parseSSH(address)
	if err != nil {
		return &Client{invalid: api.NewProblem(api.Malformed, fmt.Sprintf("API address %q: %v", address, err))}
	}
	return newClient(address, true, func(ctx context.Context) (net.Conn, error) {
		return dialFirst(ctx, hosts, dialSSH)
	})
}

// NewTokenClient returns a client for the first node of c that can be reached.
func NewTokenClient(c access.Credential) *Client {
	dialer := net.Dialer{Timeout: dialTimeout}
	client := newClient("https://"+strings.Join(c.Addresses, ",https://"), true, func(ctx context.Context) (net.Conn, error) {
		return dialFirst(ctx, c.Addresses, func(ctx context.Context, address string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, dialTimeout)
			defer cancel()
			config := &tls.Config{MinVersion: tls.VersionTLS13}
			if c.Authority != [32]byte{} {
				config = secret.PinAPI(c.Authority)
			}
			return (&tls.Dialer{NetDialer: &dialer, Config: config}).DialContext(ctx, "tcp", address)
		})
	})
	client.token = c.String()
	if len(c.Addresses) == 0 {
		client.invalid = api.NewProblem(api.Malformed, "the token names no address of the API: add --api https://HOST:PORT")
	}
	return client
}

// DialSocket connects to the API socket at path. Users who may not open it get the read-only socket next to it.
func DialSocket(ctx context.Context, path string) (net.Conn, error) {
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "unix", path)
	if errors.Is(err, fs.ErrPermission) {
		if conn, err := dialer.DialContext(ctx, "unix", api.ReadSocket(path)); err == nil {
			return conn, nil
		}
	}
	return conn, err
}

// dialFirst returns a connection to the first of hosts that dial reaches.
func dialFirst[T any](ctx context.Context, hosts []T, dial func(context.Context, T) (net.Conn, error)) (net.Conn, error) {
	var errs []error
	for _, host := range hosts {
		conn, err := dial(ctx, host)
		if err == nil {
			return conn, nil
		}
		errs = append(errs, err)
		if ctx.Err() != nil {
			break
		}
	}
	return nil, errors.Join(errs...)
}

// sshHost is a host that ssh can reach.
type sshHost struct {
	user, name, port string // user and port may be empty
	socket           string // of the API on the host; empty: the default
}

// parseSSH parses ssh://[USER@]HOST[:PORT][/SOCKET], or a comma-separated list of them.
func parseSSH(address string) ([]sshHost, error) {
	var hosts []sshHost
	for text := range strings.SplitSeq(address, ",") {
		u, err := url.Parse(strings.TrimSpace(text))
		if err != nil || u.Scheme != "ssh" || u.Hostname() == "" || u.RawQuery != "" || u.Fragment != "" {
			return nil, errors.New("want unix:///PATH or ssh://[USER@]HOST[:PORT]")
		}
		host := sshHost{name: u.Hostname(), port: u.Port(), socket: strings.TrimSuffix(u.Path, "/")}
		if u.User != nil {
			host.user = u.User.Username()
		}
		if strings.HasPrefix(host.name, "-") || strings.HasPrefix(host.user, "-") || strings.ContainsFunc(host.socket, unsafe) {
			return nil, fmt.Errorf("%q: a name begins with -, or the path has characters other than letters, digits, '/', '.', '_' and '-'", text)
		}
		hosts = append(hosts, host)
	}
	return hosts, nil
}

// unsafe reports whether r could have a special meaning to the remote shell.
func unsafe(r rune) bool {
	return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-", r)
}

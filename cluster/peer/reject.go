package peer

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"
)

const (
	rejectionAge     = time.Minute // after which a rejection is forgotten
	maxRejected      = 16          // IP addresses
	maxLogged        = 128         // pairs of peer and reason, remembered to log each once
	rejectionTimeout = time.Second // for the peer to read the reason
)

// Reasons why two nodes cannot authenticate each other, worded for this node's operator.
const (
	differentSecret = "different cluster secret (cluster.secret_file)"
	secretOnlyHere  = "the peer has no cluster secret, but this node has one (cluster.secret_file)"
	secretOnlyThere = "the peer has a cluster secret, but this node has none (cluster.secret_file)"
)

// refusedWithoutSecret is the refusal that a node with a secret sends to a caller without
// one. Callers compare it, so it must never change.
const refusedWithoutSecret = "it has a secret, and this node has none (cluster.secret_file)"

// Types of TLS records and alerts (RFC 8446, 5.1 and 6).
const (
	recordAlert     = 21
	recordHandshake = 22

	alertBadCertificate       tls.AlertError = 42
	alertUnknownCA            tls.AlertError = 48
	alertInsufficientSecurity tls.AlertError = 71
)

// alertNoSecret is a TLS record with the fatal alert "insufficient security". A node without
// a secret sends it to a caller that begins a TLS handshake.
var alertNoSecret = []byte{recordAlert, 3, 3, 0, 2, 2, byte(alertInsufficientSecurity)}

// A rejection records why a peer and this node do not belong together.
type rejection struct {
	reason string // "" if the peer is in another cluster of the same name
	at     time.Time
}

// Rejected returns the peers that could not be authenticated in the last minute, or that have
// a different cluster name, each as "IP: reason", unless they have been accepted since. The list is
// sorted. Together with OtherClusters it holds at most 16 peers.
func (p *Port) Rejected() []string {
	return p.listRejected(func(ip string, r rejection) string {
		if r.reason == "" {
			return ""
		}
		return ip + ": " + r.reason
	})
}

// Rejection returns the reason that Rejected gives for a peer, or "".
func (p *Port) Rejection(peer netip.Addr) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r := p.rejected[peer.String()]; time.Since(r.at) <= rejectionAge {
		return r.reason
	}
	return ""
}

// OtherClusters returns the IP addresses of the nodes that were in another cluster of the same
// name in the last minute, sorted.
func (p *Port) OtherClusters() []string {
	return p.listRejected(func(ip string, r rejection) string {
		if r.reason != "" {
			return ""
		}
		return ip
	})
}

// listRejected returns the sorted results of format that are not empty.
func (p *Port) listRejected(format func(ip string, r rejection) string) (list []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.rejected, func(_ string, r rejection) bool { return time.Since(r.at) > rejectionAge })
	for ip, r := range p.rejected {
		if text := format(ip, r); text != "" {
			list = append(list, text)
		}
	}
	slices.Sort(list)
	return list
}

// compareClusters records after a refusal that the peer at ip is in a different cluster from this node.
// Earlier versions do not name their cluster in a refusal.
func (p *Port) compareClusters(ip, cluster, clusterID string) {
	switch self := p.Self(); {
	case cluster == "":
	case cluster != self.Cluster:
		p.remember(ip, fmt.Sprintf("cluster.name is %q there and %q here", cluster, self.Cluster))
	case clusterID != "" && self.ClusterID != "" && clusterID != self.ClusterID:
		p.remember(ip, "")
	}
}

// forgetRejection records that this node and the peer at ip have accepted each other. A peer in another cluster of the
// same name can do that too, so it is forgotten only if sameCluster is set.
func (p *Port) forgetRejection(ip string, sameCluster bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.rejected[ip].reason != "" || sameCluster {
		delete(p.rejected, ip)
	}
}

// reject records and logs that the peer at that IP address could not be authenticated.
func (p *Port) reject(ip, reason string) {
	p.logRefusal(ip, reason)
	p.remember(ip, reason)
}

// remember adds a rejection. When there are maxRejected, it replaces the oldest.
func (p *Port) remember(ip, reason string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, found := p.rejected[ip]; !found && len(p.rejected) >= maxRejected {
		oldest := slices.MinFunc(slices.Collect(maps.Keys(p.rejected)), func(a, b string) int {
			return p.rejected[a].at.Compare(p.rejected[b].at)
		})
		delete(p.rejected, oldest)
	}
	if p.rejected == nil {
		p.rejected = map[string]rejection{}
	}
	p.rejected[ip] = rejection{reason, time.Now()}
}

// rejectCaller handles a TLS handshake that failed with err on an accepted connection. TLS
// itself tells the caller about a certificate that does not verify. A caller that does not
// speak TLS gets a preface with the reason.
func (p *Port) rejectCaller(raw net.Conn, err error) {
	reason, unauthenticated := rejectionReason(err)
	if !unauthenticated {
		p.logRefusal(remoteIP(raw).String(), reason)
		return
	}
	p.reject(remoteIP(raw).String(), reason)
	if reason == secretOnlyHere {
		var message bytes.Buffer
		if writePreface(&message, prefaceAnswer{Refused: refusedWithoutSecret}) == nil {
			sendRejection(raw, message.Bytes())
		}
	}
}

// handshakeError returns why the handshake with the node at address failed. err comes
// from crypto/tls.
func (p *Port) handshakeError(address string, err error) error {
	reason, unauthenticated := rejectionReason(err)
	if !unauthenticated {
		return fmt.Errorf("TLS handshake with %s: %w", address, err)
	}
	if ip, _, splitErr := net.SplitHostPort(address); splitErr == nil {
		p.reject(ip, reason)
	}
	return fmt.Errorf("%s: %s", address, reason)
}

// rejectionReason returns why a TLS handshake, or the first read after it, failed with err.
// It reports unauthenticated if the peer does not share this node's secret, but not for
// other failures, such as a broken connection.
func rejectionReason(err error) (reason string, unauthenticated bool) {
	var record tls.RecordHeaderError
	var verification *tls.CertificateVerificationError
	var authority x509.UnknownAuthorityError
	switch {
	case errors.As(err, &record) && string(record.RecordHeader[:]) == magic[:len(record.RecordHeader)], isAlert(err, alertInsufficientSecurity):
		return secretOnlyHere, true
	case errors.As(err, &verification), errors.As(err, &authority), isAlert(err, alertBadCertificate), isAlert(err, alertUnknownCA):
		return differentSecret, true
	}
	return "TLS handshake: " + withoutPorts(err), false
}

// isAlert reports whether err is that TLS alert from the peer. crypto/tls returns alerts from
// the peer as an unexported type, so only their text tells them apart.
func isAlert(err error, alert tls.AlertError) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "remote error" && op.Err.Error() == alert.Error()
}

// sendRejection sends a final message and waits until the peer closes the connection, for a
// second at most. Closing a connection with unread data resets it, and the peer may then
// lose the message. The data is therefore drained.
func sendRejection(conn net.Conn, message []byte) {
	conn.SetDeadline(time.Now().Add(rejectionTimeout))
	if _, err := conn.Write(message); err != nil {
		return
	}
	if half, ok := conn.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
		_, _ = io.Copy(io.Discard, io.LimitReader(conn, 64<<10))
	}
}

// logRefusal logs why a connection was refused, once for each peer and reason.
func (p *Port) logRefusal(peer, reason string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	key := peer + " " + reason
	if p.logged[key] {
		return
	}
	if p.logged == nil || len(p.logged) >= maxLogged {
		p.logged = map[string]bool{}
	}
	p.logged[key] = true
	p.Logger.Warn("cluster port: connection refused", "peer", peer, "reason", reason)
}

// withoutPorts returns err's text without the connection's addresses. The port number
// would make each failure a new reason to log.
func withoutPorts(err error) string {
	var op *net.OpError
	if errors.As(err, &op) {
		return op.Err.Error()
	}
	return err.Error()
}

package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	defaultTimeout = time.Minute      // for a request whose context has no deadline
	idleTimeout    = 30 * time.Second // until an unused connection is closed
	maxIdle        = 6                // unused connections to a node; with less room above minIdle, periodic requests cause handshakes
	minIdle        = 3                // unused connections that KeepIdle opens to a node
)

// A Client sends requests to other nodes. It reuses connections. Its methods may be called
// from any goroutine.
type Client struct {
	// Dial opens a stream of type [StreamRequest].
	Dial DialFunc
	// DialBytes opens a stream of type [StreamBytes]. Only [Client.Receive] needs it.
	DialBytes DialFunc
	// ClusterID returns the cluster id that this node states in its prefaces. When the id
	// changes, older connections are no longer used.
	ClusterID func() string

	mu   sync.Mutex
	idle map[connKey][]idleConn
}

// A connKey identifies the two ends of a connection.
type connKey struct {
	clusterID string
	to        Target
	bytes     bool // its type is StreamBytes
}

type idleConn struct {
	net.Conn
	since time.Time
}

func (c *Client) key(id, address string) connKey {
	return connKey{clusterID: c.ClusterID(), to: Target{id, address}}
}

// Do sends a request to the node with that id at address, "ip:port", and returns the body of
// the answer. If id is "", any node there may answer. Without a deadline in ctx, it waits
// for a minute.
//
// The error matches ErrNotSent if the node has definitely not received the request. If the
// node answered with an error, the returned error preserves its text and [Code]. After any
// other error the outcome is unknown.
func (c *Client) Do(ctx context.Context, id, address string, request Request) ([]byte, error) {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, defaultTimeout)
		defer cancel()
	}
	if len(request.Body) > MaxRequest {
		return nil, fmt.Errorf("%w: %s request of %d bytes: %w: at most %d", ErrNotSent, request.Method, len(request.Body), ErrTooLarge, MaxRequest)
	}
	if address == "" {
		return nil, fmt.Errorf("%w: the address of node %s is not known", ErrNotSent, id)
	}
	key := c.key(id, address)
	conn := c.takeIdle(key)
	if conn == nil {
		var err error
		if conn, err = c.Dial(ctx, id, address); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrNotSent, err)
		}
	}
	deadline, _ := ctx.Deadline()
	conn.SetDeadline(deadline)
	stop := context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })
	header := requestHeader{Method: request.Method, Agent: request.Agent, By: request.By, Reason: request.Reason, Timeout: time.Until(deadline).Milliseconds()}
	var answer answerHeader
	var body []byte
	err := writeMessage(conn, header, request.Body, MaxRequest)
	if err == nil {
		body, err = readMessage(conn, &answer, MaxAnswer)
	}
	inTime := stop() // otherwise conn's deadline has been or will be set to the past
	if err != nil || !inTime {
		abandon(conn)
	} else {
		c.putIdle(key, conn)
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s request to %s: %w", request.Method, address, errors.Join(context.Cause(ctx), err))
	case answer.Code != "":
		return nil, &remoteError{answer.Code, answer.Message}
	}
	return body, nil
}

// KeepIdle opens connections to these nodes, so that the next requests to them need no
// handshake, and closes connections that have not been used for 30 seconds. It returns when
// the connections are open or have failed.
func (c *Client) KeepIdle(ctx context.Context, nodes []Target) {
	c.closeIdle(idleTimeout)
	for _, node := range nodes {
		key := c.key(node.ID, node.Address)
		for c.countIdle(key) < minIdle {
			conn, err := c.Dial(ctx, node.ID, node.Address)
			if err != nil {
				break
			}
			c.putIdle(key, conn)
		}
	}
}

// CloseIdle closes all connections that no request is using.
func (c *Client) CloseIdle() { c.closeIdle(0) }

// closeIdle closes the connections that have been unused for that long.
func (c *Client) closeIdle(unused time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, conns := range c.idle {
		kept := conns[:0]
		for _, conn := range conns {
			if time.Since(conn.since) < unused {
				kept = append(kept, conn)
			} else {
				conn.Close()
			}
		}
		if c.idle[key] = kept; len(kept) == 0 {
			delete(c.idle, key)
		}
	}
}

// takeIdle returns an unused connection that is still open, or nil. It takes the one that has been
// idle the longest: if a few requests a minute use all connections in turn, none has to
// be closed and reopened.
func (c *Client) takeIdle(key connKey) net.Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	for conns := c.idle[key]; len(conns) > 0; conns = c.idle[key] {
		first := conns[0]
		if len(conns) == 1 {
			delete(c.idle, key)
		} else {
			c.idle[key] = slices.Delete(conns, 0, 1)
		}
		// For a stream of bytes, resume asks the peer instead.
		if time.Since(first.since) < idleTimeout && (key.bytes || isOpen(first.Conn)) {
			return first.Conn
		}
		first.Close()
	}
	return nil
}

func (c *Client) putIdle(key connKey, conn net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.idle[key]) >= maxIdle {
		conn.Close()
		return
	}
	if c.idle == nil {
		c.idle = map[connKey][]idleConn{}
	}
	conn.SetDeadline(time.Time{})
	c.idle[key] = append(c.idle[key], idleConn{conn, time.Now()})
}

func (c *Client) countIdle(key connKey) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.idle[key])
}

// Package peers is the protocol between agents: the names of the requests, and how they are sent and answered.
// The members of a cluster may run different releases, so a request never changes its name or its meaning.
package peers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/cluster"
	"github.com/ipvs-ha/ipvs-ha/internal/agent/node/reply"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/model/timing"
)

// A Node is this agent's view of the cluster, and its way to the other agents. *cluster.Node implements it.
type Node interface {
	ID() string
	State() cluster.State
	Declarations() []cluster.Declaration
	Call(ctx context.Context, id, method string, body []byte) ([]byte, error)
	Stream(ctx context.Context, id, method string) (io.ReadCloser, error)
	DialSync(ctx context.Context, id string) (net.Conn, error)
}

// Call sends a request to a member, and decodes the answer. A nil request has no body.
func Call[Result any](ctx context.Context, node Node, id, method string, request any) (result Result, err error) {
	var body []byte
	if request != nil {
		if body, err = json.Marshal(request); err != nil {
			return result, err
		}
	}
	if body, err = node.Call(ctx, id, method, body); err != nil {
		return result, err
	}
	if err := json.Unmarshal(body, &result); err != nil {
		return *new(Result), fmt.Errorf("answer to %s: %w", method, err)
	}
	return result, nil
}

// unknown begins the refusal of a request. Errors cross the network as text, so it never changes.
const unknown = "unknown request"

// Unknown refuses a request that this release does not know.
func Unknown(method string) error {
	return fmt.Errorf(unknown+" %q; is the peer a newer version?", method)
}

// IsUnknown reports whether a member has answered with [Unknown].
func IsUnknown(err error) bool { return strings.Contains(err.Error(), unknown) }

// largeAnswer is the size in bytes from which decoding takes about a millisecond.
const largeAnswer = 64 << 10

// AskActive sends a request to the active director, and decodes the answer into answer. A director that holds
// the lease without a quorum is not asked, unless it is half of a pair.
func AskActive(ctx context.Context, node Node, method string, request, answer any) error {
	state := node.State()
	if lone := reply.Alone(state); lone != nil && state.Active == state.Pair.Peer && !reply.PeerAnswers(state) {
		return api.NewProblem(api.NoLeader, fmt.Sprintf("%s; only %s knows the real servers and the clients, so ask there", lone, lone.Node))
	}
	if state.Active == "" || state.Holds && state.Pair.Peer == "" {
		return api.NewProblem(api.NoLeader, "no director is active, and only the active one knows the real servers and the clients")
	}
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	if body, err = node.Call(ctx, state.Active, method, body); err != nil {
		return reply.Problem(err)
	}
	if len(body) < largeAnswer {
		return json.Unmarshal(body, answer)
	}
	return timing.InTurn(ctx, func() error { return json.Unmarshal(body, answer) })
}

// ErrNotActive refuses a request that only the active director can answer.
var ErrNotActive = errors.New("this node is not active; ipvs-ha status says which one is, or why none is")

// Answer decodes a request, passes it to serve, and encodes the result.
func Answer[Request, Result any](ctx context.Context, method string, body []byte, serve func(context.Context, Request) (Result, error)) ([]byte, error) {
	var request Request
	if err := json.Unmarshal(body, &request); err != nil {
		return nil, fmt.Errorf("request %s: %w", method, err)
	}
	result, err := serve(ctx, request)
	if err != nil {
		return nil, err
	}
	return json.Marshal(result)
}

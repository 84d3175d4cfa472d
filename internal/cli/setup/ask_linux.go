package setup

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/hostnet"
	"github.com/ipvs-ha/ipvs-ha/internal/cli/nodefiles"
	"github.com/ipvs-ha/ipvs-ha/internal/text/typed"
)

// first returns the configuration of the first node.
func (s *Setup) first(q *questions, hosts hostnet.Interfaces) (nodefiles.Node, error) {
	n := nodefiles.Node{Pair: s.Pair, ChangesAlone: s.ChangesAlone}
	var own hostnet.Interface
	var others, witness hostnet.Peers
	all := func() hostnet.Peers { return slices.Concat(hostnet.Peers{hostnet.At(own.Address)}, others, witness) }
	q.ask(s.Cluster, "Name of the cluster", cmp.Or(s.former.Cluster.Name, "lb"), func(answer string) error {
		n.Cluster = answer
		return nodefiles.CheckNames("n", answer)
	})
	q.ask(s.Interface, "Network interface to the other nodes", cmp.Or(s.formerInterface, hosts.Standard()), func(answer string) (err error) {
		if own, err = hosts.Named(answer); err == nil {
			own = own.For(nil, s.former.Cluster.Address)
		}
		return err
	})
	q.ask(s.VIP, "Interface for the virtual addresses, or none", s.defaultVIP(own), func(answer string) (err error) {
		if n.VIP, err = hostnet.ForVIPs(answer); err == nil && n.Pair && n.VIP == "" {
			return errPairWithoutVIP
		}
		return err
	})
	q.ask(s.Others, "This node is "+own.Address.String()+". Addresses or names of the other nodes, or none", s.defaultOthers(q.ctx, hosts), func(answer string) (err error) {
		if others, err = hostnet.ParsePeers(q.ctx, answer); err != nil {
			return fmt.Errorf("the other nodes: %w", err)
		}
		own = own.For(others, s.former.Cluster.Address)
		n.Pair = s.Pair || s.staysPair(len(all()))
		if n.Address, n.Join = own.Address, all().Hosts(); n.Pair {
			err = checkPair(n)
		}
		return cmp.Or(hosts.CheckDifferent(all()), err, doubt(others, own.Address))
	})
	if q.err == nil && !n.Pair && (s.Witness != "" || len(others) == 1) {
		// Only a person gets a pair by default: a script does not consent to its weaker guarantee.
		offersPair := q.in != nil && s.Witness == "" && n.VIP != ""
		question, standard, want := "Address or name of the witness, or none", "none", "one address or none"
		if offersPair {
			fmt.Fprintf(q.out, "\n%s", pairOrWitness)
			question, standard, want = "Address or name of a witness, or pair", "pair", "one address or pair"
		}
		q.ask(s.Witness, question, standard, func(answer string) (err error) {
			if witness, n.Pair = nil, answer == "pair" && offersPair; n.Pair {
				return nil
			} else if answer == "pair" {
				return errors.New("the witness: a pair needs --pair, and an interface for virtual addresses")
			}
			if witness, err = hostnet.ParsePeers(q.ctx, answer); err != nil || len(witness) > 1 {
				return fmt.Errorf("the witness: want %s: %w", want, cmp.Or(err, errors.New("there are several")))
			}
			own = own.For(slices.Concat(others, witness), s.former.Cluster.Address)
			return cmp.Or(hosts.CheckDifferent(all()), doubt(witness, own.Address))
		})
	}
	s.Interface, s.doubts = own.Name, all().Doubts(own.Address)
	n.Address, n.Join, n.Witness = own.Address, all().Hosts(), witness.Hosts()
	n.Expect = expected(len(n.Join), 0)
	isTrackGiven := s.Track != nil || s.Programs != nil || len(s.former.Track) > 0
	if q.asked && n.VIP != "" && !isTrackGiven { // a command line that answers the rest has never needed a person
		s.askTrack(q, n)
	}
	return n, q.err
}

// askTrack asks for the program behind the VIPs. It comes last, and may stay unanswered, so that a script that types
// the other answers keeps working.
func (s *Setup) askTrack(q *questions, n nodefiles.Node) {
	if q.err != nil {
		return
	}
	fmt.Fprintf(q.out, "\n%s", whyTrack)
	n.Name = "n"
	q.ask("", "Program that the VIP follows, such as haproxy.service, or none", "none", func(answer string) error {
		entries := []string{answer} // as for --track
		if !strings.ContainsAny(answer, "=:") {
			entries = nil
			for name := range strings.FieldsFuncSeq(answer, func(r rune) bool { return r == ',' || r == ' ' }) {
				entry := "process=" + name
				if typed.HasUnitType(name) || strings.Contains(name, "@") {
					entry = fmt.Sprintf("{unit: %q, at_once: true}", name)
				}
				entries = append(entries, entry)
			}
		}
		if strings.EqualFold(answer, "none") || strings.EqualFold(answer, "no") { // tracking a process "no" would be an outage
			return nil
		}
		tried := n
		tried.Afresh = true
		if err := tried.SetTrack(entries); err != nil {
			return err
		}
		if _, err := tried.Files(s.File, ""); err != nil {
			return err
		}
		s.Track = entries
		return nil
	})
	if errors.Is(q.err, errDeclined) && q.ctx.Err() == nil {
		q.err = nil
	}
}

const whyTrack = `If a program on these hosts takes the connections, the VIP must move when it stops.
Name its systemd service, or in a container its process.
With real servers behind IPVS, answer none.
`

// doubtError is about an answer that may be a mistake, or may become right later.
type doubtError struct{ error }

func doubt(peers hostnet.Peers, own netip.Addr) error {
	if doubts := peers.Doubts(own); len(doubts) > 0 {
		return doubtError{errors.New(strings.Join(doubts, "; "))}
	}
	return nil
}

var errDeclined = errors.New("nothing was changed")

// questions asks for values that the command line does not provide.
type questions struct {
	ctx context.Context
	in  *bufio.Reader // nil: nobody can answer
	out io.Writer
	err error // ends the dialogue

	asked bool // a person was asked
}

// ask passes an answer to accept: given if it is not empty, else what the user types, else standard. It asks
// again until accept returns nil, or the user insists on an answer that is only in doubt.
func (q *questions) ask(given, question, standard string, accept func(answer string) error) {
	for last := ""; q.err == nil; {
		answer, asks := cmp.Or(given, standard), given == "" && q.in != nil
		if asks {
			q.asked = true
			fmt.Fprintf(q.out, "%s [%s]: ", question, standard)
			line, ok := q.read()
			if answer = cmp.Or(line, standard); !ok {
				fmt.Fprintln(q.out)
				q.err = errDeclined
				return
			}
		}
		err := accept(answer)
		_, inDoubt := errors.AsType[doubtError](err)
		switch {
		case q.ctx.Err() != nil:
			q.err = errDeclined
		case err == nil, inDoubt && (!asks || answer == last):
			return
		case !asks:
			q.err = FlagError{err}
		case inDoubt:
			fmt.Fprintf(q.out, "%v; correct the answer, or press Enter to keep it\n", err)
			last, standard = answer, answer
		default:
			fmt.Fprintln(q.out, err)
		}
	}
}

// read returns a line, or false after Ctrl-C or Ctrl-D.
func (q *questions) read() (string, bool) {
	answer := make(chan string, 1)
	go func() { // a read from a terminal cannot be cancelled
		defer close(answer)
		if line, err := q.in.ReadString('\n'); err == nil {
			answer <- strings.TrimSpace(line)
		}
	}()
	select {
	case line, ok := <-answer:
		return line, ok
	case <-q.ctx.Done():
		return "", false
	}
}

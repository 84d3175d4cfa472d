package nodefiles

import (
	"errors"
	"slices"
	"strings"
	"unicode"
)

// SetInitial sets vip.initial. Each text has one or more addresses; "none" stands for no address.
func (n *Node) SetInitial(texts []string) error {
	if len(texts) == 0 || slices.Equal(texts, []string{"none"}) {
		return nil
	}
	for _, text := range texts {
		addresses := strings.FieldsFunc(text, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
		if len(addresses) == 0 {
			return errors.New("is empty; give an address such as 10.9.0.100, or none")
		}
		n.Initial = append(n.Initial, addresses...)
	}
	if n.VIP == "" {
		return errors.New("needs an interface for virtual addresses: name one with --vip")
	}
	return Node{Name: "n", Cluster: "lb", Address: n.Address, Join: n.Join, Expect: 1, VIP: n.VIP, Initial: n.Initial}.check()
}

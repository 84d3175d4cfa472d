package nft

import (
	"bytes"
	"encoding/binary"

	"github.com/google/nftables"
)

// ownedSuffix ends the name of each owned table, so that a saved ruleset loads. nft lists owned tables too, and the
// kernel refuses a whole ruleset that names one. But nft prints a name without quotes, and reads it back without the
// space. The saved copy is thus another table, which belongs to the nft that loads it, and ends with that process.
const ownedSuffix = " "

// OwnedTable returns a table that CommitCorrected adds with the flag owner. No other program can change such a table,
// and "flush ruleset" skips it. The kernel removes it when the Client is closed, also after a failure. Before Linux 5.13,
// adding it gives an error for which IsUnsupported is true.
func OwnedTable(name string, family nftables.TableFamily) *nftables.Table {
	return &nftables.Table{Name: name + ownedSuffix, Family: family}
}

// correctOwner sets the flag of an owned table. The library always sends 0 as the flags, which come last.
func correctOwner(table []byte) {
	const owner = 2 // NFT_TABLE_F_OWNER
	if bytes.Contains(table, []byte(ownedSuffix+"\x00")) {
		binary.BigEndian.PutUint32(table[len(table)-4:], owner)
	}
}

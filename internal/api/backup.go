package api

import "time"

// MaxBackup bounds a backup file, in bytes.
const MaxBackup = 128 << 20

// Restore asks to replace the replicated state with a backup. By default, only a rebuilt cluster gets the backup's tokens.
type Restore struct {
	File          []byte
	KeepTokens    bool   // keep the cluster's tokens even if it was rebuilt
	RestoreTokens bool   // replace them with those of the backup even if it was not
	FromCluster   string // the name of the cluster that the backup must be from; empty: this cluster's name
}

// BackupInfo describes a backup file.
type BackupInfo struct {
	Cluster  string    `json:"cluster"`
	Node     string    `json:"node"`
	Time     time.Time `json:"time"` // by the clock of Node
	Revision uint64    `json:"revision"`
	Services int       `json:"services"`
	VIPCount int       `json:"vip_count"`
	Drains   int       `json:"drains"` // of real servers
	Tokens   int       `json:"tokens"`
}

// Restored is what a restore brings besides the table.
type Restored struct {
	Backup  BackupInfo     `json:"backup"`
	Changes []RestoredItem `json:"changes,omitempty"` // none in a repeated write
}

// RestoredItem is a change to a drain, a director or a token.
type RestoredItem struct {
	Kind   string `json:"kind"` // server, director or token
	Name   string `json:"name"`
	Before string `json:"before,omitempty"` // as text; empty: there is no such drain or token, or the director has its defaults
	After  string `json:"after,omitempty"`
}

// RestorePlan is what a restore would do.
type RestorePlan struct {
	Restored Restored   `json:"restored"`
	VIPs     *VIPChange `json:"vips,omitempty"` // nil: the addresses stay the same
	Warnings []Warning  `json:"warnings,omitempty"`
	// OnlyInitial means that only vip.initial has changed the table, so the restore may remove its VIPs.
	OnlyInitial bool `json:"only_initial,omitempty"`
}

package syncd

// YieldTime is another name for BackupDelay.
//
// Deprecated: Use BackupDelay.
const YieldTime = BackupDelay

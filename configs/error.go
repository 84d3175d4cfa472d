package configs

import "github.com/ipvs-ha/ipvs-ha/internal/text/source"

// An Error is a mistake at a position in a file. The errors of Load, Parse and ParseTable join one for each mistake.
type Error = source.Error

package bundle

import "time"

func init() { cpuTime = 20 * time.Millisecond }

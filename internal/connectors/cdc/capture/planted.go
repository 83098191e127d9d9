package capture

import (
	"os"

	"github.com/millrace-io/millrace/internal/system/planted"
)

// Planted reports whether the seeded test asks for a bug, to show that it finds it. It is false in a build without the tag "planted".
func Planted(bug string) bool { return planted.Enabled && os.Getenv("MILLRACE_PLANTED") == bug }

package httpserver

import (
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"
)

// hostsFile caches the names that the hosts file maps to a loopback address. Such a name cannot belong to a public web page, because browsers on
// this machine consult that file first.
type hostsFile struct {
	path string

	mu    sync.Mutex
	at    time.Time // the modification time of the file when names was read
	names map[string]bool
}

var hosts = hostsFile{path: "/etc/hosts"}

// has reports whether a name stands for this machine. A file that cannot be read has none.
func (f *hostsFile) has(name string) bool {
	info, err := os.Stat(f.path)
	if err != nil {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.names == nil || !info.ModTime().Equal(f.at) {
		text, err := os.ReadFile(f.path)
		if err != nil {
			return false
		}
		f.at, f.names = info.ModTime(), loopbackNames(string(text))
	}
	return f.names[name]
}

func loopbackNames(text string) map[string]bool {
	names := map[string]bool{}
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		if ip, err := netip.ParseAddr(words[0]); err == nil && ip.IsLoopback() {
			for _, name := range words[1:] {
				names[strings.ToLower(strings.TrimSuffix(name, "."))] = true
			}
		}
	}
	return names
}

package command

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

// Files of `up --secure` that other commands look for in the data directory.
const (
	ClientFile   = "client.properties" // how clients connect, with the first user and the password
	InsecureFile = "secure.off"        // exists after --secure=false, until the next --secure
)

// ClusterSuffix follows the name of the default data directory when `up` runs several nodes.
const ClusterSuffix = "-cluster"

// DataDir returns where `up` keeps its data: in the user's data home, as the XDG base directories say.
func DataDir(flag string) (string, error) {
	if flag != "" {
		return filepath.Abs(flag)
	}
	home := os.Getenv("XDG_DATA_HOME")
	if !filepath.IsAbs(home) { // also when it is not set; the specification wants relative ones ignored
		user, err := os.UserHomeDir()
		if err != nil {
			return "", Usagef("no home directory is known to keep data in; say where with --data-dir DIR")
		}
		home = filepath.Join(user, ".local", "share")
		if runtime.GOOS == "darwin" {
			home = filepath.Join(user, "Library", "Application Support")
		}
	}
	return filepath.Join(home, "millrace"), nil
}

// defaultDataDirs returns the directories of one node and of several.
func defaultDataDirs() []string {
	single, err := DataDir("")
	if err != nil {
		return nil
	}
	return []string{single, single + ClusterSuffix}
}

// secureHint says how to reach a node of `up --secure`, for a client without TLS whose connection to this machine was closed.
// It returns "" for the address of another machine.
func secureHint(servers []string) string {
	for _, server := range servers {
		if host, _, _ := net.SplitHostPort(server); host != "localhost" && !net.ParseIP(host).IsLoopback() {
			return ""
		}
	}
	return secureAdvice()
}

// WithoutTLS returns the error for a service that answered a plain HTTP request as Go's HTTPS servers do, else nil.
func WithoutTLS(service, answer string) error {
	if !strings.Contains(answer, "HTTP request to an HTTPS server") {
		return nil
	}
	return fmt.Errorf("the %s uses TLS, so its URL begins with https://\n%s", service, secureAdvice())
}

// secureAdvice names the client's file of `up --secure`.
func secureAdvice() string {
	var flags []string
	for _, dir := range defaultDataDirs() {
		_, missing := os.Stat(filepath.Join(dir, ClientFile))
		if _, secure := os.Stat(filepath.Join(dir, InsecureFile)); missing == nil && secure != nil {
			flags = append(flags, "--command-config "+Quoted(filepath.Join(dir, ClientFile)))
		}
	}
	if flags == nil {
		flags = []string{"--command-config DIR/" + ClientFile + ", where DIR is its data directory"}
	}
	return fmt.Sprintf("a node of `millrace up --secure` needs %s", strings.Join(flags, " or "))
}

package health

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

// checkAccess warns of listeners that accept clients without authentication, and of certificates that expire soon.
func (l *snapshot) checkAccess(v *evaluation) {
	for _, b := range l.reached() {
		subject := finding.NodeSubject(b.id)
		plaintext := exposedListeners(b.settings, "PLAINTEXT")
		if open := slices.Concat(plaintext, anonymousListeners(b.settings)); len(open) > 0 {
			f := found(finding.AccessNoLogin, subject, "broker %d accepts clients without authentication at %s", b.id, strings.Join(open, " and "))
			if len(plaintext) == 0 { // TLS only for encryption is a common choice, which passes `cluster status --check`
				f.Severity = finding.Note
			}
			v.steady = append(v.steady, f)
		}
		if len(b.chain) == 0 {
			continue
		}
		first, soon := finding.FirstToExpire(b.chain, l.at)
		state := "is valid until"
		if first.NotAfter.Before(l.at) {
			state = "expired on"
		}
		text := fmt.Sprintf("the certificate of broker %d %s %s", b.id, state, first.NotAfter.Format(time.DateOnly))
		if soon {
			v.steady = append(v.steady, finding.New(finding.AccessCertificateExpires, subject, text))
		} else {
			refuted := []string{string(finding.AccessCertificateExpires)} // the node also knows its CA
			v.passed = append(v.passed, Passed{About: "access", Text: text, subject: subject, refuted: refuted})
		}
	}
}

const clientAuthKey = "ssl.client.auth"

// clientAuthKeyOf returns the setting that overrides clientAuthKey for a listener, which is given as NAME://ADDRESS.
func clientAuthKeyOf(listener string) string {
	name, _, _ := strings.Cut(listener, "://")
	return "listener.name." + strings.ToLower(name) + "." + clientAuthKey
}

// clientAuthKeys returns the further settings that anonymousListeners needs.
func clientAuthKeys(settings configs.Entries) (keys []string) {
	for _, listener := range exposedListeners(settings, "SSL") {
		keys = append(keys, clientAuthKeyOf(listener))
	}
	if len(keys) == 0 {
		return nil
	}
	return append(keys, clientAuthKey)
}

// anonymousListeners returns the exposed SSL listeners that are known not to require a client certificate.
func anonymousListeners(settings configs.Entries) []string {
	return slices.DeleteFunc(exposedListeners(settings, "SSL"), func(listener string) bool {
		value := strings.TrimSpace(cmp.Or(textOf(settings, clientAuthKeyOf(listener)), textOf(settings, clientAuthKey)))
		return value == "" || strings.EqualFold(value, "required")
	})
}

// exposedListeners returns the listeners with a security protocol that other machines can reach.
func exposedListeners(settings configs.Entries, wanted string) (open []string) {
	listeners, protocols := textOf(settings, listenersKey), textOf(settings, protocolsKey)
	of := make(map[string]string)
	for item := range strings.SplitSeq(protocols, ",") {
		name, protocol, _ := strings.Cut(strings.TrimSpace(item), ":")
		of[strings.ToUpper(name)] = strings.ToUpper(protocol)
	}
	for item := range strings.SplitSeq(listeners, ",") {
		name, address, ok := strings.Cut(strings.TrimSpace(item), "://")
		name = strings.ToUpper(name)
		host, _, err := net.SplitHostPort(address)
		if ip := net.ParseIP(host); !ok || err != nil || host == "localhost" || ip != nil && ip.IsLoopback() {
			continue
		}
		if cmp.Or(of[name], name) == wanted {
			open = append(open, strings.TrimSpace(item))
		}
	}
	return open
}

package kubernetes

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"

	rbac "k8s.io/api/rbac/v1"

	"github.com/millrace-io/millrace/internal/dev/testrun/certs"
)

// accountDir is where a pod finds its service account. The token of one is its name.
const accountDir = "/var/run/secrets/kubernetes.io/serviceaccount"

// serveAPI answers the one request that pods send to the API server, if the Roles of the manifests allow it.
func (c *Cluster) serveAPI() {
	certificate, key := certs.SelfSigned(c.t, &x509.Certificate{IPAddresses: []net.IP{net.ParseIP(gateway)}})
	listener, err := net.Listen("tcp", gateway+":443")
	if err != nil {
		c.t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /apis/apps/v1/namespaces/{namespace}/statefulsets/{name}", c.getSet)
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: mux},
		TLS: &tls.Config{Certificates: []tls.Certificate{certs.TLS(certificate, key)}}}
	server.StartTLS()
	c.t.Cleanup(server.Close)
	c.authority = []byte(certs.PEM(certificate, nil))
}

func (c *Cluster) getSet(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	name, account := r.PathValue("name"), strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
	switch set := c.objects.StatefulSets[name]; {
	case r.PathValue("namespace") != c.Namespace || !c.objects.mayGetSet(account, name):
		w.WriteHeader(http.StatusForbidden)
	case set == nil:
		w.WriteHeader(http.StatusNotFound)
	default:
		json.NewEncoder(w).Encode(set)
	}
}

func (o *Objects) mayGetSet(account, name string) bool {
	for _, binding := range o.Bindings {
		bound := slices.ContainsFunc(binding.Subjects, func(s rbac.Subject) bool { return s.Kind == rbac.ServiceAccountKind && s.Name == account })
		role := o.Roles[binding.RoleRef.Name]
		if bound && role != nil && o.Accounts[account] != nil && slices.ContainsFunc(role.Rules, func(r rbac.PolicyRule) bool {
			return slices.Contains(r.APIGroups, "apps") && slices.Contains(r.Resources, "statefulsets") &&
				slices.Contains(r.Verbs, "get") && (len(r.ResourceNames) == 0 || slices.Contains(r.ResourceNames, name))
		}) {
			return true
		}
	}
	return false
}

// Scale changes the number of pods that the API server reports for a StatefulSet. The test starts and deletes them.
func (c *Cluster) Scale(set string, replicas int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.objects.StatefulSets[set].Spec.Replicas = &replicas
}

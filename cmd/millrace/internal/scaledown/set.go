// Package scaledown decides what a pod of a StatefulSet does before it stops. After a scale-down its broker drains; during an update
// it waits for other nodes that are unavailable.
//
// Kubernetes sends the same SIGTERM for a restart and for a scale-down, and tells only the pod. So the pod reads its own StatefulSet then.
package scaledown

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// Account is where Kubernetes puts the token, the namespace and the CA certificate of a pod's service account.
const Account = "/var/run/secrets/kubernetes.io/serviceaccount"

// Set is the StatefulSet of this pod.
type Set struct {
	name    string
	ordinal int
	url     string
	token   string // the file: the kubelet replaces it every hour
	client  *http.Client
	// startRevision is the revision that the set wanted when this process started; "" if that is not known.
	startRevision string
}

// Open finds the set by the pod's name, its variables, and the directory of its service account. It sends no request.
func Open(hostname string, getenv func(string) string, account string) (*Set, error) {
	host, port := getenv("KUBERNETES_SERVICE_HOST"), getenv("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return nil, errors.New("this is no pod of Kubernetes: KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT are not set")
	}
	pod, _, _ := strings.Cut(hostname, ".")
	name, number, _ := strings.CutLast(pod, "-")
	ordinal, err := strconv.Atoi(number)
	if name == "" || err != nil {
		return nil, fmt.Errorf("this is no pod of a StatefulSet: its name %q does not end with a number", pod)
	}
	namespace, err := os.ReadFile(filepath.Join(account, "namespace"))
	if err != nil {
		return nil, fmt.Errorf("the pod has no service account; set automountServiceAccountToken: %w", err)
	}
	authority, err := os.ReadFile(filepath.Join(account, "ca.crt"))
	roots := x509.NewCertPool()
	if err == nil && !roots.AppendCertsFromPEM(authority) {
		err = errors.New("ca.crt has no certificate")
	}
	if err != nil {
		return nil, fmt.Errorf("the service account: %w", err)
	}
	s := &Set{name: name, ordinal: ordinal, token: filepath.Join(account, "token")}
	s.url = fmt.Sprintf("https://%s/apis/apps/v1/namespaces/%s/statefulsets/%s",
		net.JoinHostPort(host, port), url.PathEscape(strings.TrimSpace(string(namespace))), url.PathEscape(s.name))
	s.client = &http.Client{
		Timeout:       5 * time.Second,
		Transport:     &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return s, nil
}

// errGone is the error of a set that is deleted. Its pods do not drain: the others may be going, too.
var errGone = errors.New("the StatefulSet is deleted")

// state is what a set means for this pod.
type state struct {
	replicas int    // how many pods the set is to have
	beyond   bool   // this pod is not among them
	updating bool   // a rolling update or a rollback is under way
	revision string // the one that the set wants
}

func (s *Set) read(ctx context.Context) (state, error) {
	token, err := os.ReadFile(s.token)
	if err != nil {
		return state{}, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url, nil)
	if err != nil {
		return state{}, err
	}
	request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
	response, err := s.client.Do(request)
	if err != nil {
		return state{}, err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
	case http.StatusNotFound:
		return state{}, errGone
	case http.StatusForbidden:
		return state{}, fmt.Errorf("the pod's service account needs a Role that may get statefulsets/%s", s.name)
	default:
		return state{}, fmt.Errorf("the API server answers %s", response.Status)
	}
	var set struct {
		Metadata struct {
			DeletionTimestamp string
			Generation        int64
		}
		Status struct {
			ObservedGeneration              int64
			Replicas, UpdatedReplicas       int
			CurrentRevision, UpdateRevision string
		}
		Spec struct {
			Replicas *int
			Ordinals struct{ Start int }
		}
	}
	switch err := json.NewDecoder(io.LimitReader(response.Body, 4<<20)).Decode(&set); {
	case err != nil:
		return state{}, fmt.Errorf("the API server's answer: %w", err)
	case set.Metadata.DeletionTimestamp != "":
		return state{}, errGone
	case set.Spec.Replicas == nil:
		return state{}, errors.New("the API server's answer has no spec.replicas")
	}
	first, replicas, status := set.Spec.Ordinals.Start, *set.Spec.Replicas, set.Status
	// In a rollback both revisions are equal, and only the count shows it. But the count also leaves out every pod that is terminating.
	rollback := status.UpdatedReplicas < status.Replicas && (s.startRevision == "" || s.startRevision != status.UpdateRevision)
	return state{
		revision: status.UpdateRevision,
		replicas: replicas,
		beyond:   s.ordinal < first || s.ordinal >= first+replicas,
		// The controller deletes the first pod before it writes the status.
		updating: status.ObservedGeneration < set.Metadata.Generation || status.CurrentRevision != status.UpdateRevision || rollback,
	}, nil
}

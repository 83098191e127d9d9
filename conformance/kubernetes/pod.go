package kubernetes

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"

	"github.com/millrace-io/millrace/conformance/process"
	"github.com/millrace-io/millrace/internal/dev/testrun"
)

const domain = ".svc.cluster.local"

// Cluster has pods of the objects of a kustomization. The test says when they come and go.
type Cluster struct {
	Namespace string
	Secrets   map[string]map[string][]byte
	Trusted   *x509.CertPool // by requests of the test to Services

	t         testing.TB
	binary    string
	dir       string
	authority []byte // of the API server

	mu      sync.Mutex
	objects *Objects
	number  int // of sandboxes
	pods    map[string]*Pod
}

// NewCluster makes the network and the DNS of a cluster without pods. The binary is what the image holds.
func NewCluster(t testing.TB, binary string, objects *Objects) *Cluster {
	t.Helper()
	c := &Cluster{Namespace: "streams", Secrets: map[string]map[string][]byte{}, t: t, binary: binary, dir: t.TempDir(), objects: objects, pods: map[string]*Pod{}}
	// Without a MAC address of its own, a bridge takes that of a port. The DNS would then be unreachable for seconds when a pod is replaced.
	out, err := exec.Command("ip", "link", "add", "pods", "address", "02:00:00:00:00:fe", "type", "bridge").CombinedOutput()
	unsupported := strings.Contains(string(out), "Unknown device type") || strings.Contains(string(out), "not supported")
	testrun.Needs(t, "bridges", err == nil || !unsupported)
	if err != nil {
		t.Fatalf("a bridge: %v\n%s", err, out)
	}
	run(t, "ip addr add "+gateway+"/24 dev pods", "ip link set pods up")
	serveNames(t, c.resolve)
	c.serveAPI()
	return c
}

// Apply puts newer manifests in the place of the former. Pods that run stay as they are.
func (c *Cluster) Apply(objects *Objects) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.objects = objects
}

// resolve returns the addresses of a Service, or of a pod under its name.
func (c *Cluster) resolve(name string) (found []netip.Addr, known bool) {
	short, in := strings.CutSuffix(name, "."+c.Namespace+domain)
	pod, service, named := strings.Cut(short, ".")
	if !named {
		pod, service = "", short
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.objects.Services[service]
	if !in || s == nil {
		return nil, false
	}
	for _, p := range c.pods {
		if selects(s.Spec.Selector, p.labels) && (p.isReady() || s.Spec.PublishNotReadyAddresses) && (!named || p.Name == pod && p.subdomain == service) {
			found = append(found, p.box.ip)
		}
	}
	return found, !named || len(found) > 0
}

// Dial connects to an address as pods write it.
func (c *Cluster) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if _, err := netip.ParseAddr(host); err != nil {
		full := strings.TrimSuffix(host, ".cluster.local")
		if !strings.HasSuffix(full, ".svc") {
			full += "." + c.Namespace + ".svc"
		}
		found, _ := c.resolve(full + ".cluster.local")
		if len(found) == 0 { // the error of net.Dialer: franz-go retries that, and fails a record on a bare DNSError
			return nil, &net.OpError{Op: "dial", Net: network, Err: &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}}
		}
		host = found[int(time.Now().UnixNano()/1000)%len(found)].String()
	}
	return (&net.Dialer{}).DialContext(ctx, network, net.JoinHostPort(host, port))
}

// Pod is a running pod of one container.
type Pod struct {
	Name string

	c         *Cluster
	template  core.PodTemplateSpec
	labels    map[string]string
	subdomain string
	box       *sandbox
	root      string
	env       map[string]string
	secrets   map[string]string

	mu      sync.Mutex
	process *process.Process
	ready   bool
	quit    chan struct{}
	watched sync.WaitGroup
}

// container returns the process of the pod.
func (p *Pod) container() *process.Process {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.process
}

func (p *Pod) isReady() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.ready
}

// IP returns the address of the pod.
func (p *Pod) IP() string { return p.box.ip.String() }

// claimDir is where a volume claim of a pod lies. It outlives the pod.
func (c *Cluster) claimDir(pod, claim string) string {
	return filepath.Join(c.dir, "claims", claim+"-"+pod)
}

// LoseVolumes empties what a pod, which is not running, has for its volume claims.
func (c *Cluster) LoseVolumes(pod string) {
	c.t.Helper()
	lost, err := filepath.Glob(c.claimDir(pod, "*"))
	if err != nil || len(lost) == 0 {
		c.t.Fatalf("%s has no volumes: %v", pod, err)
	}
	for _, dir := range lost {
		if err := os.RemoveAll(dir); err != nil {
			c.t.Fatal(err)
		}
	}
}

// Start starts a pod of a workload, as the kubelet does that was told to.
func (c *Cluster) Start(w Workload, name string) *Pod {
	c.t.Helper()
	c.mu.Lock()
	c.number++
	number := c.number
	c.mu.Unlock()
	p := &Pod{Name: name, c: c, template: *w.Template.DeepCopy(), labels: maps.Clone(w.Template.Labels), root: filepath.Join(c.dir, fmt.Sprint("root-", number)), secrets: map[string]string{}, quit: make(chan struct{})}
	p.labels[core.LabelTopologyZone] = fmt.Sprint("zone-", name[len(name)-1:])
	if w.Set != nil {
		p.subdomain = w.Set.Spec.ServiceName
		p.labels[apps.PodIndexLabel] = strings.TrimPrefix(name, w.Name+"-")
	}
	p.box = newSandbox(c.t, number, name)
	p.prepareRoot(w)
	p.prepareEnv()
	c.mu.Lock()
	c.pods[name] = p
	c.mu.Unlock()
	p.run()
	p.watched.Go(p.watch)
	c.t.Cleanup(p.end)
	return p
}

// prepareRoot makes what the container sees: the image, which is one file, and the volumes.
func (p *Pod) prepareRoot(w Workload) {
	t, spec := p.c.t, p.template.Spec
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	bind := func(from, to string) {
		t.Helper()
		must(syscall.Mount(from, filepath.Join(p.root, to), "", syscall.MS_BIND|syscall.MS_REC, ""))
	}
	must(os.MkdirAll(filepath.Join(p.root, "etc"), 0o755))
	must(os.Mkdir(filepath.Join(p.root, "proc"), 0o755))
	must(syscall.Mount(p.root, p.root, "", syscall.MS_BIND, ""))
	must(os.WriteFile(filepath.Join(p.root, "millrace"), nil, 0o755))
	must(os.WriteFile(filepath.Join(p.root, "etc", "resolv.conf"), []byte("search "+p.c.Namespace+domain+" svc.cluster.local cluster.local\nnameserver "+gateway+"\noptions ndots:5\n"), 0o644))
	hosts := "127.0.0.1\tlocalhost\n" + p.IP() + "\t"
	if p.subdomain != "" {
		hosts += p.Name + "." + p.subdomain + "." + p.c.Namespace + domain + "\t"
	}
	must(os.WriteFile(filepath.Join(p.root, "etc", "hosts"), []byte(hosts+p.Name+"\n"), 0o644))
	bind(p.c.binary, "millrace")
	for _, library := range libraries(p.c.binary) {
		must(os.MkdirAll(filepath.Join(p.root, filepath.Dir(library)), 0o755))
		must(os.WriteFile(filepath.Join(p.root, library), nil, 0o755))
		bind(library, library)
	}
	bind("/proc", "proc")
	if mounts := spec.AutomountServiceAccountToken; mounts == nil || *mounts {
		account := map[string][]byte{"token": []byte(spec.ServiceAccountName), "namespace": []byte(p.c.Namespace), "ca.crt": p.c.authority}
		must(project(filepath.Join(p.root, accountDir), account))
	}

	sources := map[string]string{}
	if w.Set != nil {
		for _, claim := range w.Set.Spec.VolumeClaimTemplates {
			dir := p.c.claimDir(p.Name, claim.Name)
			if _, err := os.Stat(dir); err != nil { // a file system that was just made
				must(os.MkdirAll(filepath.Join(dir, "lost+found"), 0o755))
				must(os.Chmod(filepath.Join(dir, "lost+found"), 0o700))
				group := spec.SecurityContext.FSGroup
				must(os.Chown(dir, 0, int(*group)))
				must(os.Chmod(dir, 0o775|os.ModeSetgid))
			}
			sources[claim.Name] = dir
		}
	}
	for _, v := range spec.Volumes {
		dir := filepath.Join(p.c.dir, fmt.Sprintf("volume-%s-%s-%d", v.Name, p.Name, time.Now().UnixNano()))
		sources[v.Name] = dir
		switch {
		case v.ConfigMap != nil:
			data := map[string][]byte{}
			for key, text := range p.c.objects.ConfigMaps[v.ConfigMap.Name].Data {
				data[key] = []byte(text)
			}
			must(project(dir, data))
		case v.Secret != nil:
			if p.c.Secrets[v.Secret.SecretName] == nil {
				t.Fatalf("there is no Secret %s", v.Secret.SecretName)
			}
			p.secrets[v.Secret.SecretName] = dir
			must(project(dir, p.c.Secrets[v.Secret.SecretName]))
		case v.EmptyDir != nil:
			must(os.Mkdir(dir, 0o777))
			must(os.Chmod(dir, 0o777)) // regardless of the umask
		default:
			t.Fatalf("%s has a volume of a kind that this test does not know: %s", p.Name, v.Name)
		}
	}
	for _, m := range spec.Containers[0].VolumeMounts {
		must(os.MkdirAll(filepath.Join(p.root, m.MountPath), 0o755))
		bind(sources[m.Name], m.MountPath)
	}
	if *spec.Containers[0].SecurityContext.ReadOnlyRootFilesystem {
		must(syscall.Mount("", p.root, "", syscall.MS_REMOUNT|syscall.MS_BIND|syscall.MS_RDONLY, ""))
	}
}

// project writes the files of a ConfigMap or a Secret as the kubelet does: all change at once, by a link.
func project(dir string, data map[string][]byte) error {
	version := fmt.Sprintf("..%d", time.Now().UnixNano())
	if err := os.MkdirAll(filepath.Join(dir, version), 0o755); err != nil {
		return err
	}
	for name, content := range data {
		if err := os.WriteFile(filepath.Join(dir, version, name), content, 0o644); err != nil {
			return err
		}
		if err := os.Symlink(filepath.Join("..data", name), filepath.Join(dir, name)); err != nil && !os.IsExist(err) {
			return err
		}
	}
	if err := os.Symlink(version, filepath.Join(dir, "..next")); err != nil {
		return err
	}
	return os.Rename(filepath.Join(dir, "..next"), filepath.Join(dir, "..data"))
}

// ChangeSecret changes a Secret, and with it the volumes of running pods.
func (c *Cluster) ChangeSecret(name string, data map[string][]byte) {
	c.t.Helper()
	c.Secrets[name] = data
	for _, p := range c.pods {
		if dir := p.secrets[name]; dir != "" {
			if err := project(dir, data); err != nil {
				c.t.Fatal(err)
			}
		}
	}
}

var labelPath = regexp.MustCompile(`^metadata\.labels\['(.*)'\]$`)

// prepareEnv finds the variables of the container.
func (p *Pod) prepareEnv() {
	p.env = map[string]string{"KUBERNETES_SERVICE_HOST": gateway, "KUBERNETES_SERVICE_PORT": "443"}
	for _, from := range p.template.Spec.Containers[0].EnvFrom {
		maps.Copy(p.env, p.c.objects.ConfigMaps[from.ConfigMapRef.Name].Data)
	}
	for _, e := range p.template.Spec.Containers[0].Env {
		switch from := e.ValueFrom; {
		case from == nil:
			p.env[e.Name] = expand(e.Value, p.env)
		case from.ConfigMapKeyRef != nil:
			p.env[e.Name] = p.c.objects.ConfigMaps[from.ConfigMapKeyRef.Name].Data[from.ConfigMapKeyRef.Key]
		case from.FieldRef != nil && labelPath.MatchString(from.FieldRef.FieldPath):
			p.env[e.Name] = p.labels[labelPath.FindStringSubmatch(from.FieldRef.FieldPath)[1]]
		case from.FieldRef != nil && from.FieldRef.FieldPath == "metadata.namespace":
			p.env[e.Name] = p.c.Namespace
		case from.FieldRef != nil && from.FieldRef.FieldPath == "status.podIP":
			p.env[e.Name] = p.IP()
		case from.FieldRef != nil && from.FieldRef.FieldPath == "status.hostIP":
			p.env[e.Name] = gateway
		default:
			p.c.t.Fatalf("%s has the variable %s from where this test does not know: %+v", p.Name, e.Name, from)
		}
	}
}

// Command returns the entry point of the image with arguments, in the container.
func (p *Pod) Command(args ...string) *exec.Cmd {
	chroot, err := exec.LookPath("chroot")
	if err != nil {
		p.c.t.Fatal(err)
	}
	spec := p.template.Spec
	groups := ""
	if group := spec.SecurityContext.FSGroup; group != nil {
		groups = fmt.Sprint(*group)
	}
	command := append(p.box.enter(), chroot, fmt.Sprintf("--userspec=%d:%d", *spec.SecurityContext.RunAsUser, *spec.SecurityContext.RunAsGroup), "--groups="+groups, p.root, "/millrace")
	for _, arg := range args {
		command = append(command, expand(arg, p.env))
	}
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env = []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOSTNAME=" + p.Name}
	for name, value := range p.env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	return cmd
}

// run starts the container.
func (p *Pod) run() {
	started := process.Start(p.c.t, p.Name, p.Command(p.template.Spec.Containers[0].Args...))
	p.mu.Lock()
	p.process = started
	p.mu.Unlock()
}

// watch probes the container, and starts it again when it ends or does not live.
func (p *Pod) watch() {
	c := &p.template.Spec.Containers[0]
	probes := []*core.Probe{c.StartupProbe, c.ReadinessProbe, c.LivenessProbe}
	failures, due, started := [3]int32{}, [3]time.Time{}, c.StartupProbe == nil
	for {
		select {
		case <-p.quit:
			return
		case <-time.After(50 * time.Millisecond): // a container has no event for this
		}
		dead := p.container().Exited()
		for i, probe := range probes {
			if probe == nil || dead || time.Now().Before(due[i]) || started != (i > 0) {
				continue
			}
			due[i] = time.Now().Add(time.Duration(cmp.Or(probe.PeriodSeconds, 10)) * time.Second)
			ok := p.probe(c, probe)
			if failures[i]++; ok {
				failures[i] = 0
			}
			failed := failures[i] >= cmp.Or(probe.FailureThreshold, 3)
			switch {
			case i == 0 && ok:
				started = true
			case i == 1 && (ok || failed):
				p.mu.Lock()
				p.ready = ok
				p.mu.Unlock()
			case i != 1 && failed:
				p.c.t.Errorf("%s is killed: it does not answer %s", p.Name, probe.HTTPGet.Path)
				p.container().Kill()
			}
		}
		if dead {
			p.mu.Lock()
			p.ready = false
			p.mu.Unlock()
			started = c.StartupProbe == nil
			select {
			case <-p.quit:
				return
			case <-time.After(time.Second): // ten at first, with a kubelet
			}
			p.run()
		}
	}
}

// probe asks as the kubelet does, which does not verify certificates.
func (p *Pod) probe(c *core.Container, probe *core.Probe) bool {
	client := http.Client{Timeout: time.Duration(cmp.Or(probe.TimeoutSeconds, 1)) * time.Second, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	scheme := strings.ToLower(string(cmp.Or(probe.HTTPGet.Scheme, core.URISchemeHTTP)))
	answer, err := client.Get(fmt.Sprintf("%s://%s:%d%s", scheme, p.IP(), portOf(c, probe.HTTPGet.Port.StrVal), probe.HTTPGet.Path))
	if err != nil {
		return false
	}
	answer.Body.Close()
	return answer.StatusCode >= 200 && answer.StatusCode < 400
}

// AwaitReady waits until all pods are ready.
func AwaitReady(t testing.TB, within time.Duration, pods ...*Pod) {
	t.Helper()
	deadline := time.Now().Add(within)
	for _, p := range pods {
		for !p.isReady() {
			if time.Now().After(deadline) {
				testrun.TimedOut(t, "%s is not ready within %v; it says:\n%s\n%s", p.Name, within, p.Get("/insync"), p.container().Output())
			}
			time.Sleep(20 * time.Millisecond)
		}
	}
}

// Get returns what the pod answers on its HTTP port, or the error.
func (p *Pod) Get(path string) string {
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	answer, err := client.Get(fmt.Sprintf("http://%s:%d%s", p.IP(), portOf(&p.template.Spec.Containers[0], "http"), path))
	if err != nil {
		return err.Error()
	}
	defer answer.Body.Close()
	var text strings.Builder
	if _, err := fmt.Fprintln(&text, answer.StatusCode); err == nil {
		answer.Write(&text)
	}
	return text.String()
}

// Delete stops the pod: SIGTERM, and its network is there until it has ended. One that needs more than its grace period fails the test.
func (p *Pod) Delete() {
	p.c.t.Helper()
	close(p.quit)
	p.watched.Wait()
	p.mu.Lock()
	p.ready = false
	p.mu.Unlock()
	grace := int64(30)
	if s := p.template.Spec.TerminationGracePeriodSeconds; s != nil {
		grace = *s
	}
	if err := p.container().Stop(p.c.t, min(time.Duration(grace)*time.Second, 3*time.Minute)); err != nil {
		p.c.t.Errorf("%s ended with %v:\n%s", p.Name, err, p.container().Output())
	}
	p.end()
}

// Kill ends the pod as the loss of its machine does.
func (p *Pod) Kill() {
	close(p.quit)
	p.watched.Wait()
	p.container().Kill()
	p.end()
}

// end removes what is left of the pod, but for its volume claims. It may be called twice.
func (p *Pod) end() {
	select {
	case <-p.quit:
	default:
		close(p.quit)
		p.watched.Wait()
		p.container().Kill()
	}
	p.c.mu.Lock()
	if p.c.pods[p.Name] == p {
		delete(p.c.pods, p.Name)
	}
	p.c.mu.Unlock()
	p.box.close()
	syscall.Unmount(p.root, syscall.MNT_DETACH)
}

// SetOf returns a StatefulSet as a workload.
func (c *Cluster) SetOf(name string) Workload {
	c.t.Helper()
	s := c.objects.StatefulSets[name]
	if s == nil {
		c.t.Fatalf("there is no StatefulSet %s", name)
	}
	return Workload{name, s.Spec.Selector.MatchLabels, s.Spec.Template, s}
}

// PodsOf returns the names of a StatefulSet's pods, in order.
func PodsOf(s *apps.StatefulSet) (names []string) {
	first := int32(0)
	if s.Spec.Ordinals != nil {
		first = s.Spec.Ordinals.Start
	}
	for i := range *s.Spec.Replicas {
		names = append(names, fmt.Sprintf("%s-%d", s.Name, first+i))
	}
	return names
}

// Create starts the pods of a StatefulSet and waits until they are ready.
func (c *Cluster) Create(set string) (pods []*Pod) {
	c.t.Helper()
	w := c.SetOf(set)
	for _, name := range PodsOf(w.Set) {
		p := c.Start(w, name)
		if pods = append(pods, p); w.Set.Spec.PodManagementPolicy != apps.ParallelPodManagement {
			AwaitReady(c.t, time.Minute, p)
		}
	}
	AwaitReady(c.t, time.Minute, pods...)
	return pods
}

// Roll replaces the pods of a StatefulSet as its controller does with the policy Parallel. It deletes the last pod at once, whatever
// the state of the others is, and continues when the new one is ready. It calls meanwhile while a pod is down.
func (c *Cluster) Roll(set string, meanwhile func()) {
	c.t.Helper()
	w := c.SetOf(set)
	c.mu.Lock()
	w.Set.Generation++ // the status follows only after the first deletion
	c.mu.Unlock()
	for i, name := range slices.Backward(PodsOf(w.Set)) {
		c.mu.Lock()
		p := c.pods[name]
		c.mu.Unlock()
		p.Delete()
		c.mu.Lock()
		all := *w.Set.Spec.Replicas
		w.Set.Status = apps.StatefulSetStatus{ObservedGeneration: w.Set.Generation, Replicas: all, UpdatedReplicas: all - int32(i)}
		c.mu.Unlock()
		meanwhile()
		AwaitReady(c.t, time.Minute, c.Start(w, name))
	}
}

package worker_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/dev/testrun/certs"
	"github.com/millrace-io/millrace/kafkatest"
)

// certified writes a key with its certificate for 127.0.0.1, as one PEM file.
func certified(t *testing.T) (file string, trust *x509.CertPool) {
	t.Helper()
	cert, key := certs.Loopback(t)
	return certs.WriteFile(t, cert, key), certs.Pool(cert)
}

// serve runs a worker with the listeners that its properties name, and returns the address of the first.
func serve(t *testing.T, c *kafkatest.Cluster, props map[string]string) string {
	t.Helper()
	props["bootstrap.servers"] = strings.Join(c.Addrs(), ",")
	props["key.converter"], props["value.converter"] = "StringConverter", "StringConverter"
	ctx, stop := context.WithCancel(context.Background())
	address, ended := make(chan string, 1), make(chan error, 1)
	go func() {
		ended <- worker.Serve(ctx, worker.Config{Properties: props}, nil, func(l net.Listener) { address <- l.Addr().String() })
	}()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	select {
	case a := <-address:
		return a
	case err := <-ended:
		ended <- nil
		t.Fatal(err)
		return ""
	}
}

// Workers with TLS and logins on their REST API reach each other, and let only users in.
func TestTLSAndLogins(t *testing.T) {
	c := kafkatest.Start(t)
	c.CreateTopic("words", 1)
	store, trust := certified(t)
	users := filepath.Join(t.TempDir(), "users")
	if err := os.WriteFile(users, []byte("ada=tea and honey\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	jaas := filepath.Join(t.TempDir(), "jaas.conf")
	text := "Other {};\nKafkaConnect {\n  org.apache.kafka.connect.rest.basic.auth.extension.PropertyFileLoginModule required\n  file=\"" + users + "\";\n};\n"
	if err := os.WriteFile(jaas, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("KAFKA_OPTS", "-Xmx1g -Djava.security.auth.login.config="+jaas)
	settings := []string{"listeners", "https://127.0.0.1:0", "listeners.https.ssl.keystore.location", store, "listeners.https.ssl.keystore.type", "PEM",
		"listeners.https.ssl.truststore.location", store, "listeners.https.ssl.truststore.type", "PEM", "listeners.https.ssl.client.auth", "required",
		"rest.extension.classes", "org.apache.kafka.connect.rest.basic.auth.extension.BasicAuthSecurityRestExtension", "rest.basic.auth.skip.paths", "/health",
		"response.http.headers.config", `set X-Frame-Options: DENY, "add Cache-Control: no-cache, no-store"`, "access.control.allow.origin", "https://console.example"}
	own, err := tls.LoadX509KeyPair(store, store)
	if err != nil {
		t.Fatal(err)
	}
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: trust, Certificates: []tls.Certificate{own}}}}
	defer client.CloseIdleConnections()
	call := func(method, address, path, password, body string) (int, string, http.Header) {
		t.Helper()
		r, err := http.NewRequest(method, "https://"+address+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Origin", "https://console.example")
		if password != "" {
			r.SetBasicAuth("ada", password)
		}
		response, err := client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		var text bytes.Buffer
		io.Copy(&text, response.Body)
		return response.StatusCode, text.String(), response.Header
	}
	workers := []string{serve(t, c, shared(settings...)), serve(t, c, shared(settings...))}
	for _, password := range []string{"", "tea"} {
		if code, text, _ := call("GET", workers[0], "/connectors", password, ""); code != 401 || !strings.Contains(text, "User cannot access the resource.") {
			t.Errorf("with the password %q: %d %s", password, code, text)
		}
	}
	if code, text, _ := call("GET", workers[0], "/health", "", ""); code == 401 {
		t.Errorf("a path that needs no login: %d %s", code, text)
	}
	if code, text, _ := call("PUT", workers[0], "/connectors/none/fence", "", ""); code == 401 { // is signed
		t.Errorf("a request between workers: %d %s", code, text)
	}
	// One of the two does not lead: it forwards this, and has the leader write the tasks.
	for i, address := range workers {
		name := "/connectors/copy" + address[len(address)-5:]
		await(t, "a new connector", func() bool {
			code, _, _ := call("PUT", address, name+"/config", "tea and honey", `{"connector.class":"FileStreamSink","topics":"words","tasks.max":"2","file":"`+filepath.Join(t.TempDir(), "out")+`"}`)
			return code < 300
		})
		await(t, "its tasks", func() bool {
			_, text, h := call("GET", workers[1-i], name+"/status", "tea and honey", "")
			if h.Get("X-Frame-Options") != "DENY" || h.Get("Cache-Control") != "no-cache, no-store" || h.Get("Access-Control-Allow-Origin") != "https://console.example" {
				t.Errorf("the headers %v", h)
			}
			return strings.Count(text, `"state":"RUNNING"`) == 3
		})
	}
}

func TestSettingsOfListeners(t *testing.T) {
	store, _ := certified(t)
	for want, props := range map[string]map[string]string{
		"listeners has \"ftp://:1\"":                      {"listeners": "ftp://:1"},
		"ssl.keystore.location is not set":                {"listeners": "https://127.0.0.1:0"},
		"needs the certificates that clients are trusted": {"listeners": "https://127.0.0.1:0", "ssl.keystore.location": store, "ssl.keystore.type": "PEM", "ssl.client.auth": "required"},
		"rest.extension.classes has com.example.Audit":    {"listeners": "", "rest.extension.classes": "com.example.Audit"},
		"needs rest.basic.auth.file":                      {"listeners": "", "rest.extension.classes": "BasicAuthSecurityRestExtension"},
		"response.http.headers.config has \"X: y\"":       {"listeners": "", "response.http.headers.config": "X: y"},
	} {
		t.Setenv("KAFKA_OPTS", "")
		props["key.converter"], props["value.converter"] = "StringConverter", "StringConverter"
		if err := worker.Serve(t.Context(), worker.Config{Properties: props}, nil, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want %s", props, err, want)
		}
	}
}

// With admin.listeners the levels of loggers have an address of their own, or none.
func TestAdminListeners(t *testing.T) {
	c := kafkatest.Start(t)
	address := serve(t, c, map[string]string{"listeners": "http://127.0.0.1:0", "admin.listeners": ""})
	for path, want := range map[string]int{"/connectors": 200, "/admin/loggers": 404} {
		response, err := http.Get("http://" + address + path)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != want {
			t.Errorf("%s: %d", path, response.StatusCode)
		}
	}
}

func TestListenersMayComeFromAConfigProvider(t *testing.T) {
	props, file := secretFile(t, "address=127.0.0.1:0\n")
	props["listeners"] = "http://${file:" + file + ":address}"
	if address := serve(t, kafkatest.Start(t), props); !strings.HasPrefix(address, "127.0.0.1:") {
		t.Errorf("the worker listens on %s", address)
	}
}

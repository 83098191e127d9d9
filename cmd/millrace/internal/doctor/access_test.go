package doctor

import (
	"crypto/x509"
	"testing"
	"time"
)

func TestDoctorJudgesAccess(t *testing.T) {
	got := told(judgeListeners(1, "PLAINTEXT://:9092,CLIENTS://0.0.0.0:9094,OWN://127.0.0.1:9095,NODES://10.0.0.1:9096,CONTROLLER://:9093", "CLIENTS:SASL_SSL,NODES:PLAINTEXT,OWN:PLAINTEXT,CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT"))
	want := "warning: whoever reaches broker 1 at PLAINTEXT://:9092 or NODES://10.0.0.1:9096 or CONTROLLER://:9093 gets in without a login\n"
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestDoctorJudgesCertificates(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	valid := func(from, until int) *x509.Certificate {
		return &x509.Certificate{NotBefore: now.AddDate(0, 0, from), NotAfter: now.AddDate(0, 0, until)}
	}
	for _, c := range []struct {
		chain []*x509.Certificate
		want  string
	}{
		{[]*x509.Certificate{valid(-300, 40)}, "ok: the certificate of broker 1 is good until 2030-02-10\n"},
		{[]*x509.Certificate{valid(-300, 20)}, "warning: the certificate of broker 1 is good until 2030-01-21\n"},
		{[]*x509.Certificate{valid(-300, -1)}, "warning: the certificate of broker 1 expired on 2029-12-31\n"},
		{[]*x509.Certificate{valid(-4, 3)}, "ok: the certificate of broker 1 is good until 2030-01-04\n"},
		{[]*x509.Certificate{valid(-6, 1)}, "warning: the certificate of broker 1 is good until 2030-01-02\n"},
		{[]*x509.Certificate{valid(-300, 40), valid(-3000, 20)}, "warning: the certificate of broker 1 is good until 2030-01-21\n"},
		{[]*x509.Certificate{valid(-300, 40), valid(-3000, -20)}, "ok: the certificate of broker 1 is good until 2030-02-10\n"},
	} {
		if got := told([]finding{judgeCertificate(1, c.chain, now)}); got != c.want {
			t.Errorf("got %swant %s", got, c.want)
		}
	}
}

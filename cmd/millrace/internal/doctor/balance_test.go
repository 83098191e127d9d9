package doctor

import "testing"

func TestDoctorNamesMixedReleases(t *testing.T) {
	if findings := judgeReleases(map[string][]int32{"v1.2.0": {1, 2, 3}}, "millrace"); len(findings) != 0 {
		t.Errorf("one release: %v", findings)
	}
	findings := judgeReleases(map[string][]int32{"v1.2.0": {1, 2}, "an older release": {3}}, "millrace")
	const want = "the brokers run different releases, and new features wait for the oldest: an older release on [3], v1.2.0 on [1 2]"
	if len(findings) != 1 || findings[0].Level != isRisky || findings[0].Text != want {
		t.Errorf("two releases: %v", findings)
	}
}

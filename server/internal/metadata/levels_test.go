package metadata

import "testing"

// The last release cannot replay a level above its own, so a rollback needs that neither a new cluster nor an operator finalizes one.
func TestTheLevelOfThisReleaseIsAdvertisedButNotFinalized(t *testing.T) {
	if got := BrokerFeatures()[MillraceFeature]; got.Min != 0 || got.Max <= MinPeerLevel {
		t.Errorf("a broker registers with the levels %v", got)
	}
	if _, served := ServedFeatures()[MillraceFeature]; served {
		t.Error("UpdateFeatures can finalize any level")
	}
	for _, r := range InitialFeatures() {
		if r.Name == MillraceFeature {
			t.Errorf("a new cluster begins at level %d", r.FeatureLevel)
		}
	}
}

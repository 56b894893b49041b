package health

import "testing"

func TestReleasesAreShownByNumber(t *testing.T) {
	running := func(version string) *Report { return &Report{Build: &Build{Version: version}} }
	v := SummarizeVersions(Cluster{Members: []Member{
		{Name: "a", Alive: true, PredatesReports: true},
		{Name: "b", Alive: true, Report: running("e5a7d18")},
		{Name: "c", Alive: true, Report: running("0.3.0+68e274e")},
	}})
	if want := "0.1.0 on a; 0.2.0 on b; 0.3.0+68e274e on c"; v.Text != want {
		t.Errorf("the text is %q, want %q", v.Text, want)
	}
	if v.Members["a"].Version != "older" || v.Members["b"].Version != "e5a7d18" || v.Downgrade.To != "eaa17db" {
		t.Errorf("released JSON values have changed: %+v", v)
	}
}

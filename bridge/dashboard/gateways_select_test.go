package dashboard

import "testing"

func TestGatewaysAreSelectedByVersionAndPlatform(t *testing.T) {
	b := newBench(t, Options{Gateways: func() ([]Gateway, string) {
		return []Gateway{
			{Name: "a", Version: "0.1.0", Platform: "linux/arm64"}, {Name: "b", Version: "0.1.0", Platform: "linux/amd64"},
			{Name: "c", Version: "0.2.0", Platform: "linux/arm64"},
		}, ""
	}})
	var list struct{ Gateways []Gateway }
	b.get("/api/v1/gateways?select=version%3D0.1.*+platform%3D*arm64", &list)
	if len(list.Gateways) != 1 || list.Gateways[0].Name != "a" || list.Gateways[0].Platform != "linux/arm64" {
		t.Errorf("got %+v", list.Gateways)
	}
}

package httpserver

import "testing"

func TestParseOrigin(t *testing.T) {
	for text, want := range map[string]string{
		"https://Shop.Example/": "https://shop.example", "https://shop.example:443": "https://shop.example",
		"http://localhost:80": "http://localhost", "http://[::1]:5173": "http://[::1]:5173", "https://a.example:80": "https://a.example:80",
		"": "", "*": "", "null": "", "shop.example": "", "localhost:5173": "", "https://*.example": "", "https://shop.example/cart": "",
		"https://user@shop.example": "", "https://shop.example?a": "", "https://shop.example:": "", "https://bücher.example": "",
	} {
		if got, err := ParseOrigin(text); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: got %q, %v; want %q", text, got, err, want)
		}
	}
}

package client

import "net/http"

// HTTPAuthorizer returns a function that adds the same credentials to an HTTP request: Basic for a user and password,
// and Bearer for a token.
func (s SASL) HTTPAuthorizer() (func(*http.Request) error, error) {
	tokens, err := s.Tokens()
	if err != nil {
		return nil, err
	}
	return func(req *http.Request) error {
		switch {
		case s.Mechanism == mechanismOAuth:
			token, err := tokens(req.Context())
			req.Header.Set("Authorization", "Bearer "+token)
			return err
		case s.User != "":
			password, err := s.readSecret("password", s.Password, s.PasswordFile)
			req.SetBasicAuth(s.User, password)
			return err
		}
		return nil
	}, nil
}

package config

import "context"

// A Login has the options that say how a connection authenticates. Earlier fields take precedence. It is no part of a
// Config, so that printing a router shows no password.
type Login struct {
	ProviderContext    func(context.Context) (user, password string, err error)
	Provider           func() (user, password string)
	Username, Password string
	AuthEmptyPassword  bool
}

// HasProvider reports whether a function of the user supplies the credentials.
func (l Login) HasProvider() bool { return l.ProviderContext != nil || l.Provider != nil }

// Credentials returns the function for Handshake.Credentials, or nil if there are no credentials.
func (l Login) Credentials() func(context.Context) (user, password string, err error) {
	switch {
	case l.ProviderContext != nil:
		return l.ProviderContext
	case l.Provider != nil:
		return func(context.Context) (string, string, error) {
			user, password := l.Provider()
			return user, password, nil
		}
	case l.Password != "" || (l.AuthEmptyPassword && l.Username != ""):
		return func(context.Context) (string, string, error) { return l.Username, l.Password, nil }
	default:
		return nil
	}
}

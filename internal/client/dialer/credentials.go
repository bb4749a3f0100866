package dialer

import (
	"context"
	"errors"
	"sync"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
)

// A CredentialStream holds the current credentials of a StreamingCredentialsProvider. It subscribes to the provider
// when the credentials are first needed. It implements auth.CredentialsListener.
type CredentialStream struct {
	provider    auth.StreamingCredentialsProvider
	subscribing chan struct{} // has capacity 1 and is used as a lock for the call of Subscribe

	mu          sync.Mutex // guards the fields below
	current     auth.Credentials
	unsubscribe auth.UnsubscribeFunc // nil if there is no subscription
	changed     func()               // makes the client authenticate its connections again; nil until the client exists
	closed      bool
}

// NewCredentialStream returns a stream that has not subscribed yet.
func NewCredentialStream(provider auth.StreamingCredentialsProvider) *CredentialStream {
	return &CredentialStream{provider: provider, subscribing: make(chan struct{}, 1)}
}

// Get returns the current credentials. It has the type of Options.CredentialsProviderContext.
func (s *CredentialStream) Get(ctx context.Context) (username, password string, err error) {
	if err := s.subscribe(ctx); err != nil {
		return "", "", err
	}
	s.mu.Lock()
	current := s.current
	s.mu.Unlock()
	username, password = current.BasicAuth() // the provider's code: it may wait, also for a goroutine that calls OnNext
	return username, password, nil
}

// subscribe subscribes to the provider, unless there is a subscription.
func (s *CredentialStream) subscribe(ctx context.Context) error {
	select {
	case s.subscribing <- struct{}{}:
		defer func() { <-s.subscribing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	s.mu.Lock()
	isSubscribed, closed := s.unsubscribe != nil, s.closed
	s.mu.Unlock()
	if closed {
		return redis.ErrClosed
	}
	if isSubscribed {
		return nil
	}
	var first auth.Credentials
	var unsubscribe auth.UnsubscribeFunc
	var err error
	if p, ok := s.provider.(auth.ContextStreamingCredentialsProvider); ok {
		first, unsubscribe, err = p.SubscribeWithContext(ctx, s)
	} else {
		first, unsubscribe, err = s.provider.Subscribe(s)
	}
	if err != nil {
		return err
	}
	if unsubscribe == nil {
		unsubscribe = func() error { return nil }
	}
	if err := s.subscribed(first, unsubscribe); err != nil {
		_ = unsubscribe()
		return err
	}
	return nil
}

// subscribed records a new subscription. If the method returns an error, the caller must end the
// subscription.
func (s *CredentialStream) subscribed(first auth.Credentials, unsubscribe auth.UnsubscribeFunc) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == nil { // do not overwrite newer credentials that OnNext has already stored
		s.current = first
	}
	switch {
	case s.closed:
		return redis.ErrClosed
	case s.current == nil:
		return errors.New("the StreamingCredentialsProvider returned no credentials")
	}
	s.unsubscribe = unsubscribe
	return nil
}

// OnNext receives new credentials.
func (s *CredentialStream) OnNext(next auth.Credentials) {
	if next == nil {
		return
	}
	s.mu.Lock()
	s.current = next
	changed := s.changed
	s.mu.Unlock()
	if changed != nil {
		changed()
	}
}

// OnError does nothing. Connections keep using the last credentials, and the credentials provider retries on its own.
func (s *CredentialStream) OnError(error) {}

// Notify sets the function that is called after each change of the credentials.
func (s *CredentialStream) Notify(changed func()) {
	if s == nil {
		return
	}
	s.mu.Lock()
	s.changed = changed
	s.mu.Unlock()
	changed() // the credentials may have changed before this call of Notify
}

// Close ends the subscription. It may be called more than once, and on a nil pointer.
func (s *CredentialStream) Close() {
	if s == nil {
		return
	}
	s.mu.Lock()
	unsubscribe := s.unsubscribe
	s.unsubscribe, s.changed, s.closed = nil, nil, true
	s.mu.Unlock()
	if unsubscribe != nil {
		_ = unsubscribe()
	}
}

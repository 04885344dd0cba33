-- Reads Redis's clock.
return { 'OK', text(now) }

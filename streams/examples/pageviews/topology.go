package main

import (
	"time"

	"github.com/millrace-io/millrace/streams"
	"github.com/millrace-io/millrace/streams/codec"
)

// View is a visit to a page; its key is the user's id.
type View struct{ Page string }

// User is what is known of a user.
type User struct{ Region string }

func viewsByRegion(b *streams.Builder) {
	streams.Use(b, codec.JSON[View]())
	streams.Use(b, codec.JSON[User]())
	views := streams.StreamFrom[string, View](b, "page-views")
	users := streams.TableFrom[string, User](b, "users", streams.Store("users"))
	regions := streams.JoinTable(views, users, func(_ View, u User) string { return u.Region })
	byRegion := streams.GroupBy(regions, func(_, region string) string { return region })
	window := streams.Tumbling(5 * time.Minute).Grace(30 * time.Second)
	counts := streams.Window(byRegion, window).Count(streams.Store("views"))
	streams.UntilClosed(counts, streams.Store("open-windows")).ToStream().To("views-by-region") // one record per region and window
}

/**
 * Receives the events that Supvisors publishes.
 *
 * <p>{@link org.supvisors.event.SupvisorsEventSubscriber} receives events as they are published,
 * like any ZeroMQ subscriber. {@link org.supvisors.event.SupvisorsSyncSubscriber} also keeps a copy
 * of the cluster state and recovers lost messages. If you manage your own socket, use {@link
 * org.supvisors.event.EventDecoder} to decode its frames.
 */
package org.supvisors.event;

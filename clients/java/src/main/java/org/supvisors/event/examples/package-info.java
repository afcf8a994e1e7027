/** Example programs that use the client. */
package org.supvisors.event.examples;

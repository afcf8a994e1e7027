package org.supvisors.event;

import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Comparator;

/** The order of names in the protocol. */
final class Names {
    /** Orders by code point, like UTF-8 bytes. Java's natural order compares UTF-16 units. */
    static final Comparator<String> ORDER =
            (left, right) ->
                    Arrays.compareUnsigned(
                            left.getBytes(StandardCharsets.UTF_8),
                            right.getBytes(StandardCharsets.UTF_8));

    private Names() {}
}

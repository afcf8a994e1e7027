package org.supvisors.event;

import java.util.regex.Pattern;

/**
 * The keys for an encrypted connection. Each has 40 characters in Z85 encoding, as {@code supvisors
 * keys} prints them. Add the client's public key on the agent's host with {@code supvisors keys
 * client add}.
 *
 * @param serverKey the public key of the agent
 * @param publicKey the public key of this client
 * @param secretKey the secret key of this client
 */
public record CurveKeys(String serverKey, String publicKey, String secretKey) {
    private static final Pattern KEY =
            Pattern.compile("[0-9A-Za-z.:+=^!/*?&<>()\\[\\]{}@%$#-]{40}");

    /**
     * Validates the format of the keys.
     *
     * @param serverKey the public key of the agent
     * @param publicKey the public key of this client
     * @param secretKey the secret key of this client
     * @throws IllegalArgumentException if a key is not 40 characters of Z85
     */
    public CurveKeys {
        check("serverKey", serverKey);
        check("publicKey", publicKey);
        check("secretKey", secretKey);
    }

    /** {@return a string with the public keys, but without the secret key} */
    @Override
    public String toString() {
        return "CurveKeys[serverKey=" + serverKey + ", publicKey=" + publicKey + "]";
    }

    private static void check(String name, String key) {
        if (!KEY.matcher(key).matches()) {
            // Do not include the key, because it may be the secret one.
            throw new IllegalArgumentException(
                    name + " has " + key.length() + " characters; a Z85 key must have 40");
        }
    }
}

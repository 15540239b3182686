/**
 * Converts a group name of an identity provider to the ID that it has with `groups_escape`, without the provider's prefix.
 * For example, `/Back End` becomes `~2FBack~20End`.
 */
export function escapeGroup(name: string): string {
  return name.replace(/[^\w.@+|=-]/gu, (character) => {
    // This yields UTF-8 without `TextEncoder`, which older React Native lacks. It leaves `~!*'()` as they are.
    const encoded = encodeURIComponent(character);
    return encoded === character
      ? `~${character.charCodeAt(0).toString(16).toUpperCase()}`
      : encoded.replace(/%/g, '~');
  });
}

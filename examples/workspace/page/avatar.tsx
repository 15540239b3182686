// A user's name and picture. Rollcall copies them from the user's token to their profile.
import { useProfile } from 'rollcall-client/react';

export function Name({ user }: { user: string }) {
  return useProfile(user)?.name ?? user;
}

export function Avatar({ user, status }: { user: string; status?: string | undefined }) {
  const profile = useProfile(user);
  const name = profile?.name ?? user;
  const picture = profile?.meta.picture;
  return (
    <span className="avatar" role="img" aria-label={status ?? name} data-status={status} data-initial={name[0]}>
      {typeof picture === 'string' && <img src={picture} alt="" />}
    </span>
  );
}

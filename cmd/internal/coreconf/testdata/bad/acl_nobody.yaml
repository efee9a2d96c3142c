# acl.superUsers: must not be empty when allowEveryoneIfNoAclFound is false: nobody could create the first ACL (line 2)
acl: {superUsers: [], allowEveryoneIfNoAclFound: false}

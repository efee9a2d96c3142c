# acl.superUsers: must not be empty when allowEveryoneIfNoAclFound is false: nobody could create the first ACL
acl: {superUsers: [], allowEveryoneIfNoAclFound: false}
